package broker

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"warren/dataplane/amqp10/wire"
	"warren/dataplane/broker/events"
	"warren/metadata/state"
)

// A node of 0.6.0 copies the history of the others, and would show an entry about a silent client as an incident.
func TestSilentClientIsAnEventOnlyWithTheFlag(t *testing.T) {
	for missingFlag, want := range map[string]int64{"": 1, state.FeatureRelease7: 0} {
		withComputers(t, 1, anonymousGuests+"heartbeat = 10", func(t *testing.T, n []*member) {
			startWithout(n, missingFlag)
			var got atomic.Int64
			go n[0].Events.Watch(t.Context(), func(e events.Event) error {
				if e.Name == "connection.heartbeats.missed" {
					got.Add(1)
				}
				return nil
			})
			fails(t, hear[*wire.Close](n[0].frames(1)).Error, "has sent nothing")
			synctest.Wait()
			if got.Load() != want {
				t.Errorf("without the flag %q there are %d events, want %d", missingFlag, got.Load(), want)
			}
		})
	}
}
