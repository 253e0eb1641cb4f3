//go:build ci

package broker

import (
	"slices"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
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
				check(t, lost.gets("0", "1")[0].Reject(true))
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
