package mirror

import (
	"testing"

	"warren/dataplane/gm"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// confirmingConsumed is a master with one mirror, and so many publishes that no disk has yet. Their positions equal their numbers.
func confirmingConsumed(t *testing.T, limits Limits, publishes uint64) *rig {
	g := newRig(t, mA, nil, limitedTo(limits))
	g.confirmConsumed(true)
	g.attach(1)
	for number := range publishes {
		g.publish(number+1, queue.PublishStored)
	}
	return g
}

func (g *rig) confirmConsumed(on bool) {
	g.t.Helper()
	g.must(g.rep.Assign(Assignment{
		Mirrored: true, Status: Running, View: gm.View{Version: 2, Members: []gm.Member{mA, mB}}, Synchronised: []bool{true, true},
		Master: mA, Epoch: 1, TwoDisks: true, ConfirmConsumed: on,
	}))
	g.must(g.rep.LeaseGrantsExpired(2))
}

func (g *rig) consume(positions ...uint64) {
	g.t.Helper()
	for _, seq := range positions {
		g.rep.Backing().ConfirmConsumed(seq)
	}
	g.flush()
}

func TestConsumedMessagesAreConfirmedInOrder(t *testing.T) {
	g := confirmingConsumed(t, Limits{}, 4)
	g.consume(2, 4, 0, 99)
	g.wants("the first message is not consumed")
	g.consume(1)
	g.wants("the third message is not consumed", "confirm 2")
	g.settled()
	g.wants("on the disks", "confirm 4")
}

func TestConsumedMessageWaitsForTheDisksByDefault(t *testing.T) {
	g := confirmingConsumed(t, Limits{}, 2)
	g.rep.Backing().ConfirmConsumed(1)
	g.confirmConsumed(false)
	g.consume(2)
	g.wants("without the policy key")
	g.settled()
	g.wants("on the disks", "confirm 2")
}

func TestConsumedMessageWaitsForTheLeases(t *testing.T) {
	g := confirmingConsumed(t, Limits{}, 1)
	g.leases = false
	g.consume(1)
	g.wants("without leases")
	g.leases = true
	g.flush()
	g.wants("with leases", "confirm 1")
}

func TestEarlyConfirmsStayWithinTheirLimits(t *testing.T) {
	body := len(msgOf("m1").Body)
	for name, limits := range map[string]Limits{"count": {EarlyConfirms: 2}, "bytes": {EarlyConfirmBytes: 3*body - 1}} {
		g := confirmingConsumed(t, limits, 1)
		first := g.number
		for number := uint64(2); number <= 4; number++ {
			g.publish(number, queue.PublishStored)
		}
		g.consume(1, 2, 3, 4)
		g.wants(name+": ahead of the disks", "confirm 2")
		g.sync()
		g.progress(g.number, first)
		g.wants(name+": the disks have one message", "confirm 3")
		g.settled()
		g.wants(name+": the disks have all", "confirm 4")
		if g.rep.term.early != (earlyConfirms{}) {
			t.Errorf("%s: the cursor is %+v in an empty list", name, g.rep.term.early)
		}
	}
}

func TestConsumedMessageIsFoundAmongRepeats(t *testing.T) {
	g := confirmingConsumed(t, Limits{}, 2)
	g.publish(1, queue.PublishDuplicate)
	g.publish(2, queue.PublishDuplicate)
	g.publish(3, queue.PublishStored)
	g.consume(1, 2, 3)
	g.wants("the repeats wait for the disks", "confirm 2")
}

func TestConsumedDeadLetterWaitsForTheDisks(t *testing.T) {
	g := confirmingConsumed(t, Limits{}, 0)
	letter := backingqueue.OriginID{Incarnation: 7, Connection: 1, Channel: 1}
	g.must(g.rep.Backing().AttachOrigin(letter, 1))
	_, seq, err := g.rep.Backing().Publish(letter, backingqueue.Entry{Number: 1, Message: msgOf("letter")})
	g.must(err)
	g.consume(seq)
	g.wants("consumed")
	g.settled()
	g.wants("on the disks", "confirm 1")
}
