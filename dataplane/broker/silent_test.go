package broker

import (
	"fmt"
	"regexp"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"warren/dataplane/broker/cluster/events"
	"warren/dataplane/message/amqp10wire"
)

func TestSilentClientIsAnEvent(t *testing.T) {
	withComputers(t, 1, anonymousGuests+"heartbeat = 10", func(t *testing.T, n []*member) {
		startAll(n...)
		var got atomic.Int64
		go n[0].Events.Watch(t.Context(), func(e events.Event) error {
			if e.Name == "connection.heartbeats.missed" {
				got.Add(1)
				if text := fmt.Sprint(e); !regexp.MustCompile(`silence.*\ds\b`).MatchString(text) {
					t.Errorf("programs read the silence in the form 20s, but the event is %s", text)
				}
			}
			return nil
		})
		fails(t, hear[*amqp10wire.Close](n[0].frames(1)).Error, "has sent nothing")
		synctest.Wait()
		if got.Load() != 1 {
			t.Errorf("there are %d events, want 1", got.Load())
		}
	})
}
