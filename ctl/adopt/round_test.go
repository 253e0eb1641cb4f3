package adopt

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/broker/bridge"
	bt "warren/dataplane/broker/bridge/bridgetest"
	"warren/dataplane/broker/brokertest"
)

// More queues refuse messages than there are lanes. None gets a message back while the round waits, and the last queue is served meanwhile.
func TestRoundHoldsWhatIsRefused(t *testing.T) {
	for _, ending := range []string{"room", "patience", "connection"} {
		brokertest.Run(t, func(t *testing.T) {
			from, to := bt.New(t, "from"), bt.New(t, "to")
			var full []string
			for i := range lanes + 1 {
				full = append(full, fmt.Sprint("full", i))
				from.Declare(full[i], bt.Limited(1))
				to.Declare(full[i], bt.Full(1))
				from.Publish("", full[i], "ab")
			}
			from.Declare("q", nil)
			to.Declare("q", nil)
			_, source := from.Channel()
			_, destination := to.Channel()
			var problem atomic.Value
			var impatient atomic.Bool
			c := &carrier{
				from: &bridge.Connection{Connection: source}, to: &bridge.Connection{Connection: destination}, moved: func(int) {},
				refused: func(why error) bool { problem.Store(fmt.Sprint(why)); return !impatient.Load() },
			}
			ended := make(chan error, 1)
			go func() { _, err := c.round(t.Context(), append(full, "q")); ended <- err }()
			bt.Pass(10 * time.Second)
			from.Publish("", "q", "xyz")
			to.Holds("q", "xyz")
			bt.Says(t, problem.Load(), "queue 'full0': the destination refused")
			keeper := from
			switch ending {
			case "room":
				for _, q := range full {
					to.Get(q)
				}
				bt.Check(t, <-ended)
				bt.Says(t, problem.Load(), "<nil>")
				keeper = to
			case "patience":
				impatient.Store(true)
				bt.Says(t, <-ended, "the destination refused")
			case "connection":
				from.Disconnect()
				bt.Says(t, <-ended, "not open")
			}
			for _, q := range full {
				keeper.Holds(q, "b")
			}
		})
	}
}
