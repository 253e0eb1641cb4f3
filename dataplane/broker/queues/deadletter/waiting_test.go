package deadletter

import (
	"slices"
	"testing"
	"time"

	"warren/dataplane/broker/declare"
	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
	"warren/metadata/policy"
)

// sizedLetters is a source whose letter at position i has a body of sizes[i] bytes. It also collects what the outbox publishes.
type sizedLetters struct {
	*fakeTargets
	sizes      []int
	unanswered []attempt
}

type attempt struct {
	target backingqueue.ID
	letter backingqueue.OriginID
	size   int
}

func (s *sizedLetters) LetterAt(at protocol.Position) (queue.Letter, bool) {
	return queue.Letter{Position: at, Reason: queue.ReasonRejected, Message: message.Message{Body: make([]byte, s.sizes[at.Seq])}}, true
}

func (s *sizedLetters) Publish(target backingqueue.ID, letter backingqueue.OriginID, m message.Message, _, _ bool) {
	s.unanswered = append(s.unanswered, attempt{target, letter, len(m.Body)})
}

// Two targets hold 1,000 bytes each. They give one answer to all letters for a while, and then take the letters of up to room bytes.
func TestOrderOfALine(t *testing.T) {
	for name, tc := range map[string]struct {
		first       protocol.Code
		room        int
		sizes, want []int
	}{
		"letters keep their order while the targets are down": {protocol.ErrDown, 1000, []int{900, 1, 800, 2}, []int{900, 1, 800, 2}},
		"similar letters keep their order at full targets":    {protocol.ErrRefused, 1000, []int{900, 500, 800}, []int{900, 500, 800}},
		"a letter beyond the limit lets all others pass":      {protocol.ErrRefused, 1000, []int{1001, 1000, 999}, []int{1000, 999}},
		"a large letter without room lets small ones pass":    {protocol.ErrRefused, 500, []int{900, 1, 2}, []int{1, 2}},
	} {
		o, f := newOutbox()
		for _, q := range f.routes["/x"] {
			q.Effective = policy.Definition{{Key: "max-length-bytes", Value: "1000"}}
		}
		letters := &sizedLetters{fakeTargets: f, sizes: tc.sizes}
		o.source, o.targets = letters, letters
		to := declare.DeadLetters{On: true, Exchange: "x", Keep: true}
		for i := range tc.sizes {
			l, _ := letters.LetterAt(protocol.Position{Epoch: 1, Seq: uint64(i)})
			o.Send(source, to, &l, clock.Exact(time.Unix(1, 0)))
		}
		taken := map[backingqueue.ID][]int{}
		for interval := range 100 {
			for len(letters.unanswered) > 0 {
				a, code := letters.unanswered[0], protocol.ErrRefused
				letters.unanswered = letters.unanswered[1:]
				if interval < 30 {
					code = tc.first
				} else if a.size <= tc.room {
					code, taken[a.target] = 0, append(taken[a.target], a.size)
				}
				o.Answered(a.target, a.letter, code)
			}
			o.Retry(source, to)
		}
		if !slices.Equal(taken[1], tc.want) || !slices.Equal(taken[2], tc.want) {
			t.Errorf("%s: the targets took %v, want %v for each", name, taken, tc.want)
		}
	}
}

// MQTT promises the order of messages, so a large message keeps its place however often a full target refuses it.
func TestRefusedMQTTMessageKeepsItsPlace(t *testing.T) {
	o, _ := newOutbox()
	o.to, o.lines = declare.DeadLetters{Released: true}, map[backingqueue.ID]*line{1: {smallest: 1}}
	large := &letter{size: 900, order: o.nextOrder()}
	for range 2 * refusalsBeforeYielding {
		if place := o.placeAfterRefusal(large, 1); place != large.order {
			t.Fatalf("the message moved from place %d to %d", large.order, place)
		}
	}
}
