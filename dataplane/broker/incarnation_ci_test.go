//go:build ci

package broker

import (
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

// A node that has missed more than the log holds is given a snapshot, and routes by it.
func TestReturnBySnapshot(t *testing.T) {
	inCluster(t, 3, "warren.metadata_snapshot_after = 16", func(t *testing.T, n []*member) {
		c := n[0].client().declare("ha", nil)
		n[0].awaitMirrors("ha", 2)
		heal := n[2].cutOff()
		n[0].awaitMirrors("ha", 1)
		for i := range 40 {
			must.Succeed(t, c.QueueBind("ha", fmt.Sprint(i), "amq.direct", false, nil))
		}
		time.Sleep(15 * time.Second)
		heal()
		n[0].awaitMirrors("ha", 2)
		until(t, "it is back", n[2].Ready)
		must.Succeed(t, n[2].client().Publish("amq.direct", "0", false, false, rabbit.Publishing{Body: []byte("routed")}))
		c.empties("ha", "routed")
	})
}
