package alarms

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/link"
)

// Whatever nodes run short of, and however their link comes and goes, each knows its own alarms and those of a linked peer, and its events
// add up to the same.
func TestAlarmsAgainstAModel(t *testing.T) {
	a, b := pair()
	r, short := rand.New(rand.NewPCG(1, 0)), map[*node]Set{}
	a.cfg.Machine, b.cfg.Machine = &computer{}, &computer{}
	for step := range 300 {
		a, b = b, a
		if r.IntN(3) > 0 {
			short[a] = Set(r.IntN(4))
			a.cfg.Machine.(*computer).used.Store(int64(short[a]&Memory) << 60)
			a.usage.Free = uint64(^short[a]&Disk) << 40
			a.measure()
		} else if a.others == nil {
			a.others, b.others = []*node{b}, []*node{a}
			a.LinkUp(link.PeerID{Node: b.name})
			b.LinkUp(link.PeerID{Node: a.name})
		} else {
			a.others, b.others = nil, nil
			a.LinkDown(link.PeerID{Node: b.name})
			b.LinkDown(link.PeerID{Node: a.name})
		}
		want := short[b]
		if b.others != nil {
			want |= short[a]
		}
		events := fmt.Sprint(b.events)
		open := strings.Count(events, "alarm.set") - strings.Count(events, "alarm.cleared")
		if b.All() != want || open != len(b.List()) {
			t.Fatalf("step %d: %v, want %q; %d alarms by the events", step, b.List(), want.Reason(), open)
		}
	}
}

// overtaken is a link on which something happens just before the first frame is sent.
type overtaken struct {
	*node
	done      atomic.Bool
	meanwhile func()
}

func (o *overtaken) SendTo(to link.PeerID, kind link.FrameKind, parts ...[]byte) error {
	if !o.done.Swap(true) {
		o.meanwhile()
	}
	return o.node.SendTo(to, kind, parts...)
}

// An alarm ends while a new peer is being told of it. If the older frame came last, the peer would block its publishers for ever.
func TestAlarmEndsWhileALinkComesUp(t *testing.T) {
	a, b := pair()
	a.take("a", Memory)
	ended := make(chan struct{})
	a.cfg.Links = &overtaken{node: a, meanwhile: func() {
		go func() {
			a.take("a", 0)
			close(ended)
		}()
		select {
		case <-ended:
		case <-time.After(20 * time.Millisecond): // it waits for its turn, as it should
		}
	}}
	a.LinkUp(link.PeerID{Node: "b"})
	<-ended
	if b.All() != 0 {
		t.Errorf("the peer still knows %v", b.List())
	}
}

// Giving memory back costs a full collection, so a node does it only before it raises an alarm.
func TestNoCollectionBelowTheLimit(t *testing.T) {
	n, c := newNode("a"), &computer{}
	n.cfg.Machine = c
	c.free.Store(int64(n.MemoryLimit()))
	n.measure()
	if c.free.Load() == 0 {
		t.Error("memory was given back without need")
	}
}

// The largest limits that an operator can write do not wrap round.
func TestHugeLimits(t *testing.T) {
	if got := collectorLimit(math.MaxUint64); got < 1<<62 {
		t.Errorf("the collector's limit is %d", got)
	}
	if min(BodiesBytes(math.MaxUint64), NewPools(math.MaxUint64).Incoming.Limit()) < 1<<59 {
		t.Error("no room for bodies")
	}
}
