package queueproxy

import (
	"slices"
	"testing"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/origin"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// The master on b answers nothing. Each case lists the numbers of a channel's publishes, of which 0 wants no confirm.
func TestMasterIsAwaitedWhateverPrecedesThePublishThatWantsAConfirm(t *testing.T) {
	for name, c := range map[string]struct {
		seqs    []uint64
		awaited bool
	}{
		"only a confirm":      {[]uint64{1}, true},
		"no confirm":          {[]uint64{0, 0, 0, 0, 0}, false},
		"behind others":       {[]uint64{0, 0, 1}, true},
		"behind a full proxy": {[]uint64{0, 0, 0, 0, 0, 1}, true},
	} {
		t.Run(name, func(t *testing.T) {
			brokertest.Run(t, func(t *testing.T) {
				r := newRig(t, "b")
				r.table.cfg.Limits = origin.Limits{Publishes: 4}
				twoCopies := []state.Argument{{Key: state.ArgCopies, Type: "long", Text: "2"}}
				id := r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: "q", Durable: true, Node: "b", EquivalenceArgs: twoCopies}).Queue
				r.meta.Mirror(id, brokertest.Self)
				p := r.table.Proxy(backingqueue.ID(id))
				ch := r.table.NewChannel(origin.Channel{Connection: 1, Channel: 1}, newClient())
				time.Sleep(time.Minute)
				for _, seq := range c.seqs {
					ch.Publish([]*Proxy{p}, seq, text("reading"))
				}
				ch.Flush()
				if held := len(ch.heldFor(p)); held != max(0, len(c.seqs)-4) {
					t.Fatalf("%d publishes are held", held)
				}
				isAwaited := func() bool { return slices.Contains(r.table.AwaitedMasters([]string{"b"}, 2*time.Second), "b") }
				time.Sleep(time.Second)
				if isAwaited() {
					t.Error("the master is awaited too early")
				}
				time.Sleep(2 * time.Second)
				if isAwaited() != c.awaited {
					t.Errorf("the master is awaited: %t", !c.awaited)
				}
			})
		})
	}
}
