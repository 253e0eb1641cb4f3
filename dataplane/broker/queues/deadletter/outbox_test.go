package deadletter

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/base/info/traffic"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// fakeTargets notes what it is asked; routes are the queues that each exchange leads to.
type fakeTargets struct {
	routes map[string][]*state.Queue
	calls  []string
	sent   []message.Message
}

func (f *fakeTargets) Route(vhost string, m *message.Message, _ *exchange.Scratch, each func(*state.Queue)) error {
	queues, ok := f.routes[vhost+m.Exchange]
	if !ok {
		return errors.New("no such exchange")
	}
	for _, q := range queues {
		each(q)
	}
	return nil
}

func (f *fakeTargets) LetterLost(protocol.Position) {}

func (f *fakeTargets) LetterAt(at protocol.Position) (queue.Letter, bool) {
	l := dead
	l.Position = at
	return l, true
}

func (f *fakeTargets) note(what string, target backingqueue.ID, letter backingqueue.OriginID) {
	f.calls = append(f.calls, fmt.Sprintf("%s %d/%d.%d to %d", what, letter.Incarnation, letter.Connection, letter.Channel, target))
}

func (f *fakeTargets) Publish(target backingqueue.ID, letter backingqueue.OriginID, m message.Message, _, _ bool) {
	f.note("publish", target, letter)
	f.sent = append(f.sent, m)
}
func (f *fakeTargets) Confirm(target backingqueue.ID, letter backingqueue.OriginID) {
	f.note("confirm", target, letter)
}
func (f *fakeTargets) Queue(string, string) (*state.Queue, bool) { return nil, false }

func (f *fakeTargets) QueueByID(id backingqueue.ID) (*state.Queue, bool) {
	for _, queues := range f.routes {
		if i := slices.IndexFunc(queues, func(q *state.Queue) bool { return q.ID == uint64(id) }); i >= 0 {
			return queues[i], true
		}
	}
	return nil, false
}

func (f *fakeTargets) BindingTimes(string, string) routing.BindingTimes {
	return routing.BindingTimes{}
}

func (f *fakeTargets) MayRelease(string, *message.Message) error { return nil }

func (f *fakeTargets) Forget(target backingqueue.ID, letter backingqueue.OriginID) {
	f.note("forget", target, letter)
}

// expect compares the calls since the last time, in any order.
func (f *fakeTargets) expect(t *testing.T, want ...string) {
	t.Helper()
	slices.Sort(f.calls)
	slices.Sort(want)
	if !slices.Equal(f.calls, want) {
		t.Errorf("calls\n%q, want\n%q", f.calls, want)
	}
	f.calls = nil
}

func queueNamed(id uint64, name string) *state.Queue {
	return &state.Queue{ID: id, Name: name, Vhost: "/"}
}

var (
	source  = queueNamed(5, "source")
	toX     = declare.DeadLetters{On: true, Exchange: "x"}
	at      = protocol.Position{Epoch: 2, Seq: 30}
	dead    = queue.Letter{Position: at, Reason: queue.ReasonRejected, Message: message.Message{RoutingKey: "k", Body: []byte("b")}}
	letter5 = dead.ID(5)
)

func newOutbox() (*Outbox, *fakeTargets) {
	f := &fakeTargets{routes: map[string][]*state.Queue{
		"/x": {queueNamed(1, "one"), queueNamed(2, "two")}, "/self": {source}, "/none": nil,
	}}
	o := NewOutbox(5, f, f, nil, slog.New(slog.DiscardHandler))
	return &o, f
}

// A letter is delivered when the last of its targets has it, and its targets may forget it when it can never come again.
func TestEveryTargetGetsTheLetter(t *testing.T) {
	o, f := newOutbox()
	if !o.Send(source, toX, &dead, clock.Exact(time.Unix(1, 0))) {
		t.Fatal("nobody takes the letter")
	}
	f.expect(t, "publish 5/2.30 to 1", "publish 5/2.30 to 2")
	if m := f.sent[0]; m.Exchange != "x" || m.RoutingKey != "k" || string(m.Body) != "b" {
		t.Errorf("published %+v", m)
	}
	for _, step := range []struct {
		name   string
		target backingqueue.ID
		want   Answer
	}{
		{"a queue that did not get it", 9, Pending},
		{"the first", 1, Pending},
		{"the first again", 1, Pending},
		{"the second", 2, Delivered},
		{"the second again", 2, Pending},
	} {
		answer, where := o.Answered(step.target, letter5, 0)
		if answer != step.want || answer == Delivered && where != at {
			t.Errorf("%s answers: %d at %v, want %d", step.name, answer, where, step.want)
		}
	}
	o.Confirm([]protocol.Position{{Epoch: 2, Seq: 29}, at})
	f.expect(t, "confirm 5/2.30 to 1", "confirm 5/2.30 to 2")
	o.Confirm([]protocol.Position{at})
	o.Forget()
	f.expect(t)
}

// A target that is down is tried again; one that refuses for good is not waited for.
func TestTargetIsDown(t *testing.T) {
	o, f := newOutbox()
	o.Send(source, toX, &dead, clock.Exact(time.Unix(1, 0)))
	f.expect(t, "publish 5/2.30 to 1", "publish 5/2.30 to 2")
	if answer, _ := o.Answered(1, letter5, protocol.ErrDown); answer != Retry {
		t.Errorf("a target that is down: %d", answer)
	}
	if answer, _ := o.Answered(2, letter5, protocol.ErrDeleted); answer != Pending {
		t.Errorf("a target that was deleted: %d", answer)
	}
	o.Retry(source, toX)
	f.expect(t, "publish 5/2.30 to 1")
	o.Retry(source, toX)
	f.expect(t)
	if answer, _ := o.Answered(1, letter5, 0); answer != Delivered {
		t.Errorf("the last target has the letter: %d", answer)
	}
}

// The end of a master's term leaves its letters to the next master.
func TestForget(t *testing.T) {
	o, f := newOutbox()
	o.Send(source, toX, &dead, clock.Exact(time.Unix(1, 0)))
	f.calls = nil
	o.Forget()
	f.expect(t, "forget 5/2.30 to 1", "forget 5/2.30 to 2")
	if answer, _ := o.Answered(1, letter5, 0); answer != Pending {
		t.Errorf("an answer after the term: %d", answer)
	}
	o.Retry(source, toX)
	f.expect(t)
}

// Where letters go that no queue takes, or that have gone round in a circle.
func TestLettersThatGoNowhere(t *testing.T) {
	o, f := newOutbox()
	expired := dead
	expired.Reason = queue.ReasonExpired
	for _, tc := range []struct {
		name string
		to   declare.DeadLetters
		l    queue.Letter
		sent bool
	}{
		{"no dead letter exchange any more", declare.DeadLetters{Exchange: "x"}, dead, false},
		{"the exchange is gone", declare.DeadLetters{On: true, Exchange: "y"}, dead, false},
		{"the exchange has no binding", declare.DeadLetters{On: true, Exchange: "none"}, dead, false},
		{"it expired and goes round in a circle", declare.DeadLetters{On: true, Exchange: "self"}, expired, false},
		{"a client rejected it, so the circle may end", declare.DeadLetters{On: true, Exchange: "self"}, dead, true},
	} {
		if sent := o.Send(source, tc.to, &tc.l, clock.Exact(time.Unix(1, 0))); sent != tc.sent {
			t.Errorf("%s: sent %v", tc.name, sent)
		}
	}
	f.expect(t, "publish 5/2.30 to 5")
}

// A delayed message that is due is no dead letter: it goes on through the exchange that held it, as it was published, and waits no more.
func TestDueMessage(t *testing.T) {
	properties, err := property.Append(nil, property.List{Present: property.Headers, Headers: door.Table{"x-delay": int32(500)}})
	if err != nil {
		t.Fatal(err)
	}
	o, f := newOutbox()
	send := func(through string, properties []byte) bool {
		m := message.Message{Exchange: "first", RoutingKey: "k", Properties: properties}
		to := declare.DeadLetters{On: true, Exchange: through, Due: true}
		return o.Send(source, to, &queue.Letter{Position: at, Reason: queue.ReasonExpired, Message: m}, clock.Exact(time.Unix(1, 0)))
	}
	if send("deleted", properties) || send("x", properties[:5]) || !send("x", properties) {
		t.Fatal("only a whole message to an exchange that exists is waited for")
	}
	f.expect(t, "publish 5/2.30 to 1", "publish 5/2.30 to 2")
	m := f.sent[0]
	if headers, err := property.HeadersOf(m.Properties); m.Exchange != "first" || m.RoutingKey != "k" || fmt.Sprint(headers) != "map[x-delay:-500]" {
		t.Errorf("published %+v with %v, %v", m, headers, err)
	}
}

// An expired message reaches queues that it has not been in. After its term a master neither waits for it nor sends it again.
func TestExpiredLetterOverTheEndOfATerm(t *testing.T) {
	o, f := newOutbox()
	expired := dead
	expired.Reason = queue.ReasonExpired
	o.Send(source, toX, &expired, clock.Exact(time.Unix(1, 0)))
	f.expect(t, "publish 5/2.30 to 1", "publish 5/2.30 to 2")
	o.Answered(1, letter5, protocol.ErrDown)
	o.Forget()
	o.Retry(source, toX)
	f.expect(t, "forget 5/2.30 to 1", "forget 5/2.30 to 2")
}

func TestDueMessageIsRoutedAnewWhenItsSilentTargetIsDeleted(t *testing.T) {
	properties, err := property.Append(nil, property.List{})
	if err != nil {
		t.Fatal(err)
	}
	due := queue.Letter{Position: at, Reason: queue.ReasonExpired, Message: message.Message{Properties: properties}}
	for name, bound := range map[string][]*state.Queue{"another queue": {queueNamed(2, "new")}, "none": nil} {
		o, f := newOutbox()
		o.source = stored{f, due}
		to := declare.DeadLetters{On: true, Exchange: "x", Due: true}
		f.routes["/x"] = []*state.Queue{queueNamed(1, "old")}
		o.Send(source, to, &due, clock.Exact(time.Unix(1, 0)))
		for range silentAfter + 1 {
			o.Retry(source, to)
		}
		f.expect(t, "publish 5/2.30 to 1")
		f.routes["/x"] = bound
		if answer, _ := o.Answered(1, letter5, protocol.ErrDeleted); answer != Retry {
			t.Fatalf("%s: the answer is %d", name, answer)
		}
		for range maxPause {
			o.Retry(source, to)
		}
		if done, _ := o.Take(); (len(done) == 1) != (bound == nil) || o.Busy() != (bound != nil) {
			t.Errorf("%s: done %v, busy %t", name, done, o.Busy())
		}
		if bound != nil {
			f.expect(t, "publish 5/2.30 to 2")
		}
	}
}

// stored is a source with one letter.
type stored struct {
	*fakeTargets
	letter queue.Letter
}

func (s stored) LetterAt(protocol.Position) (queue.Letter, bool) { return s.letter, true }

func TestDroppedLettersCountForTheirQueueAndForTheNode(t *testing.T) {
	var deaths traffic.Deaths
	o := NewOutbox(5, nil, nil, &deaths, slog.New(slog.DiscardHandler))
	l := &o.losses
	for i, loss := range []*lossCount{&l.cycle, &l.noExchange, &l.unroutable, &l.refused, &l.abandoned, &l.malformed} {
		o.countMisses(1, slices.Repeat([]dropReason{loss.miss("dropped")}, i+1)...)
	}
	want := info.Discards{Cycle: 1, NoExchange: 2, Unroutable: 3, Declined: 4, Abandoned: 5, Malformed: 6}
	var ofQueue info.Discards
	o.AddLosses(&ofQueue)
	if ofNode := deaths.Discards(); ofQueue != want || ofNode != want {
		t.Errorf("the queue has counted %+v, and the node %+v", ofQueue, ofNode)
	}
}
