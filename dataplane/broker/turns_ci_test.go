//go:build ci

package broker

import (
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

// A master falls silent together with a consumer that holds two messages, one of them for the second time.
func TestOnlyDeliveriesUseUpAttempts(t *testing.T) {
	for name, then := range map[string]func(n []*member){
		"one failover": func([]*member) {},
		"and a move":   func(n []*member) { n[0].moveMaster("ha", byRole(n, "ha")[1]) },
		"and a restart": func(n []*member) {
			stopAll(n...)
			startAll(n...)
		},
		"and a second failover": func(n []*member) { silence(byRole(n, "ha")) },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, "", func(t *testing.T, n []*member) {
				n[0].client().declare("ha", quorumArgs(rabbit.Table{"x-delivery-limit": 2})).publish("ha", numbered(5)...)
				n = byRole(n, "ha")
				lost := n[0].worker(2, 0)
				must.Succeed(t, lost.gets("0", "1")[0].Reject(true))
				lost.gets("0")
				time.Sleep(time.Second) // the counts reach the mirrors
				silence(n)
				then(n)
				if got, want := countsOf(n[1].worker(1, 0), 5, 2), []int64{2, 1, 0, 0, 0}; !slices.Equal(got, want) {
					t.Errorf("the delivery counts are %v, want %v", got, want)
				}
			})
		})
	}
}

// The active consumer has come first, and is on the node that attaches last. In a classic queue it also has the lowest priority; in a
// quorum queue it would be replaced for that.
func TestActiveConsumerStaysActive(t *testing.T) {
	eachSingleActive(t, func(t *testing.T, n []*member) {
		priority := 0
		if strings.HasSuffix(t.Name(), "quorum") {
			priority = 5
		}
		active, second, third := n[2].worker(2, priority), n[2].worker(2, 5), n[1].worker(2, 5)
		n[1].moveMaster("ha", n[1]) // it holds nothing yet
		c := n[1].client()
		c.publish("ha", numbered(6)...)
		held := active.gets("0", "1")
		n[1].moveMaster("ha", n[0])
		readsNothing(t, third.in)
		must.Succeed(t, held[1].Ack(true))
		must.Succeed(t, active.gets("2", "3")[1].Ack(true))
		must.Succeed(t, active.gets("4", "5")[1].Ack(true))

		n[0].cutOff()
		until(t, "another node is master", func() bool { return n[1].queue("ha").Master != n[0].config.Node })
		c.publish("ha", "6")
		active.gets("6")
		must.Succeed(t, active.Close())
		second.gets("6") // the others have kept their order
		readsNothing(t, third.in)
	})
}

func TestNextConsumerWaitsForTheLast(t *testing.T) {
	eachSingleActive(t, func(t *testing.T, n []*member) {
		first, second := n[2].worker(3, 0), n[1].worker(20, 0)
		second.publish("ha", numbered(8)...)
		held := first.gets("0", "1", "2")
		must.Succeed(t, first.Cancel("worker", false))
		readsNothing(t, second.in)
		n[1].moveMaster("ha", n[1])
		readsNothing(t, second.in)
		must.Succeed(t, held[0].Ack(false))
		must.Succeed(t, held[2].Reject(true))
		readsNothing(t, second.in)
		must.Succeed(t, first.Close())
		second.gets(numbered(8)[1:]...)
	})
}
