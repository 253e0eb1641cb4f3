package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// historyLength is how many messages an x-recent-history exchange keeps.
const historyLength = 40

// comeLate binds a queue to an x-recent-history exchange again and again, and notes what it is owed each time. A bind that fails is
// repeated. Each has a key of its own, so that a request which arrives late cannot pass for the next one.
func (s *clients) comeLate(r *Route, rng *rand.Rand) {
	round, began := 0, -1 // how many events there were at the first attempt
	s.retry(s.ctx, s.c, rng, func(ctx context.Context, conn *rabbit.Connection) {
		ch, err := conn.Channel()
		for err == nil && s.pace.rest(ctx, rng) == nil {
			if len(unpaid(s.h.Events())) > 0 { // the next replay would hide it
				err = sleep(ctx, 100*time.Millisecond)
				continue
			}
			if began < 0 {
				began = len(s.h.Events())
			}
			key := fmt.Sprint(round)
			if ch.QueueBind(r.Latecomer, key, r.Exchange, false, nil) != nil {
				return
			}
			events := s.h.Events()
			for _, m := range s.t.remembered(events, began, r.Exchange) {
				s.h.add(Event{Kind: Owed, Message: m, Queue: r.Latecomer, Waited: time.Since(s.h.began) - events[began-1].At})
			}
			round, began = round+1, -1
			err = ch.QueueUnbind(r.Latecomer, key, r.Exchange, nil)
		}
	})
}

// remembered are the messages that a history exchange has held ever since there were only so many events. They were confirmed by then, and
// too few others can have come after them: those that were published later, and older ones that were not confirmed.
func (t *Topology) remembered(events []Event, since int, exchange string) (kept []Message) {
	var published []Message
	confirmed, early := map[Message]bool{}, map[Message]bool{}
	for i, e := range events {
		switch {
		case e.Kind == Published && t.route(e.Message.Publisher).Exchange == exchange:
			published = append(published, e.Message)
		case e.Kind == Confirmed:
			confirmed[e.Message], early[e.Message] = true, i < since
		}
	}
	doubtful := 0
	for i, m := range published {
		if !confirmed[m] {
			doubtful++
		} else if early[m] && doubtful+len(published)-i <= historyLength {
			kept = append(kept, m)
		}
	}
	return kept
}

// unpaid lists the messages that a queue was owed, and has not had taken from it since the bind began.
func unpaid(events []Event) (missing []string) {
	taken := map[place]time.Duration{}
	for _, e := range events {
		if e.Kind == Acked {
			taken[place{e.Queue, e.Message}] = e.At
		}
	}
	for _, e := range events {
		if e.Kind != Owed {
			continue
		}
		if at, ok := taken[place{e.Queue, e.Message}]; !ok || at < e.At-e.Waited {
			missing = append(missing, fmt.Sprintf("%s in %s, which was in the history when it was bound at %s", e.Message, e.Queue, e.At))
		}
	}
	return missing
}
