package cutover

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/door"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// Clients come and go while the record changes at random, and Follow is often late. The gate obeys a version exactly when no client holds a
// ticket from before the last change that matters to clients: the move relies on it when it copies messages.
func TestGateAgainstAModel(t *testing.T) {
	type held struct {
		door.Ticket
		stale bool
	}
	r := rand.New(rand.NewPCG(1, 0))
	now := parameter.Adoption{Here: true, URIs: []string{"amqp://a", "amqp://b"}}
	record := &state.Parameter{Version: 1, Value: now.JSON()}
	g := New(func(string) *state.Parameter { return record })
	var tickets []*held
	for step := range 3000 {
		switch action := r.IntN(8); {
		case action < 2:
			ticket, err := g.Admit(t.Context(), "/")
			if err != nil || (len(ticket.ProxyDialers) == 0) != now.Here || !slices.Equal(ticket.Withheld, now.Withheld) {
				t.Fatalf("step %d: ticket %+v, %v under %+v", step, ticket, err, now)
			}
			tickets = append(tickets, &held{Ticket: ticket})
		case action < 5 && len(tickets) > 0:
			i := r.IntN(len(tickets))
			tickets[i].Return()
			tickets = slices.Delete(tickets, i, i+1)
		default:
			switch action {
			case 6:
				now.Here = !now.Here
			case 7:
				now.Withheld = []string{fmt.Sprint(step)}
			}
			record = &state.Parameter{Version: record.Version + 1, Value: now.JSON()}
			for _, h := range tickets {
				h.stale = h.stale || action >= 6
			}
		}
		if r.IntN(2) == 0 {
			g.Follow()
		}
		stale := slices.ContainsFunc(tickets, func(h *held) bool { return h.stale })
		if g.HasApplied("/", record.Version) == stale {
			t.Fatalf("step %d: obeys is %v", step, stale)
		}
		for _, h := range tickets {
			if (h.Revoked.Err() != nil) != h.stale {
				t.Fatalf("step %d: stale %v, revoked %v", step, h.stale, h.Revoked.Err())
			}
		}
	}
}

// With an unreadable record nobody knows where the messages are, so nobody gets in. Other virtual hosts are served.
func TestUnreadableRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		records := map[string]*state.Parameter{}
		g := New(func(vhost string) *state.Parameter { return records[vhost] })
		inside, _ := g.Admit(t.Context(), "moving")
		other, _ := g.Admit(t.Context(), "other")
		records["moving"] = &state.Parameter{Version: 1, Value: `{"here":true,"withheld":7}`}
		g.Follow()
		if inside.Revoked.Err() == nil || other.Revoked.Err() != nil {
			t.Errorf("revoked: %v; in another virtual host: %v", inside.Revoked.Err(), other.Revoked.Err())
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var refused *door.Error
		if _, err := g.Admit(ctx, "moving"); !errors.As(err, &refused) || refused.Code != door.ConnectionForced {
			t.Errorf("a new client: %v", err)
		}
		inside.Return()
		if len(g.vhosts) != 1 {
			t.Error("a client that gave up has kept its ticket")
		}
		if g.HasApplied("other", 1) {
			t.Error("the gate obeys a record that has not arrived")
		}
	})
}
