//go:build ci

package simulation

import (
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup"
)

// The copy is also the source's broker, which it reaches by its address, as the original does.
func TestStagedRestoredCopySharesAShovelsQueueAndSaysSo(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, twin := c.Nodes[0], c.addFar(1).Nodes[0]
		must(t, twin.Connect().Close())
		n.putTransfer("shovel", "s", `{"src-uri":"amqp://`+twin.Machine.Name+`","src-exchange":"amq.fanout","src-exchange-key":"",
			"dest-uri":"amqp://","dest-queue":"q"}`)
		n.shovelBecomes("running")
		buffer := twin.metadataNow().Queues()[0]
		dir := t.TempDir()
		tool{node: n, dir: dir}.create()
		var told []string
		_, err := tool{node: twin, dir: dir}.tryRestore(t.Context(), backup.RestoreOptions{
			StartShovels: true, OnChange: func(text string) { told = append(told, text) },
		})
		must(t, err)
		says(t, told, "each cluster gets only a part")
		n.shovelBecomes("blocked")
		must(t, order(twin, admin.ClearParameter, admin.ParameterName{VHost: "/", Component: "shovel", Name: "s"}))
		time.Sleep(time.Minute) // the copy tries several times to clean up
		n.shovelBecomes("running")
		if now, ok := twin.metadataNow().Queue("/", buffer.Name); !ok || now.ID != buffer.ID {
			t.Error("the copy has deleted the original's queue")
		}
	})
}
