package simulation

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/broker/config"
	"warren/dataplane/info"
	"warren/metadata/state"
)

// Without the feature flag, the next node of a shovel would not find the queue that has the cluster's old name.
func TestStagedRenameWaitsForAStuckShovel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, Options{Nodes: 1, DiskSize: 64 << 20, Configure: func(c *config.Config) { c.DiskFree = config.Limit{Absolute: 1} }})
		n := c.Nodes[0]
		n.features = slices.DeleteFunc(state.SupportedFeatures(), func(f string) bool { return f == state.FeatureRelease3 })
		n.Start()
		must(t, n.Connect().Close())
		rename := func(name string) error {
			return n.Ask(func(ctx context.Context, a admin.Node) error {
				return admin.SetGlobalParameter.Do(ctx, a, info.Parameter{Name: "cluster_name", Value: info.JSON(`"` + name + `"`)})
			})
		}
		must(t, rename("second"))
		must(t, n.importDefinitions(`{"parameters":[{"vhost":"/","component":"shovel","name":"s","value":{
			"src-uri":"amqp://nobody:x@`+n.Machine.Name+`","src-exchange":"amq.fanout","dest-uri":"amqp://","dest-queue":"out"}}]}`))
		time.Sleep(time.Second)
		if err := rename("third"); err == nil || !strings.Contains(err.Error(), "shovel 's'") {
			t.Errorf("the rename is answered with %v", err)
		}
		must(t, n.Stop())
		n.features = nil
		n.Start()
		c.await(mending, "the flags are enabled", func() error { return enableFeatures(n) })
		must(t, rename("third"))
	})
}
