package door

import (
	"testing"
	"time"
)

func TestShortages(t *testing.T) {
	waiting := &Client{}
	for want, cfg := range map[Shortage]Config{
		NoShortage: {MaxDescriptor: 1 << 20, MaxConnections: 2}, ShortOfDescriptors: {MaxDescriptor: 1},
		ShortOfHandshakes: {MaxHandshakes: 1}, ShortOfConnections: {MaxConnections: 1},
	} {
		d := New(cfg, nil)
		d.clients[1] = waiting
		d.pendingLogins.enter(waiting)
		waiting.waiting.Store(0)
		if got := d.Shortage(); got != want {
			t.Errorf("shortage %d, want %d", got, want)
		}
		waiting.waiting.Store(time.Now().Add(-time.Hour).UnixMilli())
		if got := d.Shortage(); got != NoShortage {
			t.Errorf("shortage %d, although a silent connection would yield", got)
		}
	}
}
