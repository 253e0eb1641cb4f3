package messageadmin

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/queues/messageadmin/shelves"
	"warren/dataplane/door"
	"warren/dataplane/queue/selection"
	"warren/metadata/state"
)

// holder is a master that holds messages of epoch 2, and returns one hit in each step.
type holder struct {
	Masters
	seqs  []uint64
	steps *int
}

func (h holder) Search(_ context.Context, _ string, step *selection.Step) (selection.StepResult, error) {
	*h.steps++
	for _, seq := range h.seqs {
		of := &step.Select
		isNamed := len(of.IDs) == 0 || slices.Contains(of.IDs, selection.ID{Queue: step.Queue, Epoch: 2, Seq: seq})
		if isNamed && seq > of.After && (of.Before == 0 || seq < of.Before) {
			return selection.StepResult{Hits: []selection.Hit{{Epoch: 2, Seq: seq}}, After: seq}, nil
		}
	}
	return selection.StepResult{Done: true}, nil
}

func TestMasterSaysWhichRemovedMessagesItStillHolds(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		steps := 0
		d.cfg.Masters = holder{seqs: []uint64{3, 4, 7}, steps: &steps}
		q, _ := d.queue("/", "q")
		g := guard{s: d.Service, vhost: "/", timeout: time.Second, waits: func(string) {}}
		for _, c := range []struct {
			epoch        uint64
			asked, wants []uint64
		}{{2, []uint64{3, 5, 7}, []uint64{3, 7}}, {2, []uint64{7}, []uint64{7}}, {1, []uint64{3, 4}, nil}, {2, []uint64{5, 6}, nil}} {
			steps = 0
			if held, err := g.StillHeld(d.ctx, q, c.epoch, c.asked); err != nil || !slices.Equal(held, c.wants) {
				t.Errorf("of %v in epoch %d, it holds %v: %v", c.asked, c.epoch, held, err)
			}
		}
		if steps != 1 {
			t.Errorf("a range without messages has taken %d steps", steps)
		}
	})
}

func TestEarlierQueuesNeedAnAdministratorWithThePermission(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		d.permit("", "^q$")
		may := func(tag, name string, isEarlier bool) bool {
			p := rights.New(door.User{Name: "guest"}, []string{tag}, rights.Metadata{View: d.meta.View})
			return guard{s: d.Service, vhost: "/"}.MayRead(rights.NewContext(d.ctx, p), name, isEarlier) == nil
		}
		if !may("administrator", "q", true) || may("administrator", "a", true) {
			t.Error("an administrator's read permission does not decide")
		}
		if !may("management", "q", false) || may("management", "q", true) || may("management", "a", false) {
			t.Error("a user may read an earlier queue, or the read permission does not decide")
		}
	})
}

func TestReplayIsRefusedBeforeItSearches(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		d.cfg.Shelves = shelves.New(shelves.Config{View: d.meta.View})
		refused := func(queue, want string) {
			t.Helper()
			if _, err := d.try(selection.TaskRequest{Queue: queue, Removed: &selection.Removals{}}); err == nil ||
				!strings.Contains(err.Error(), want) {
				t.Errorf("a replay of %s: %v", queue, err)
			}
		}
		refused(state.HoldingQueue("x"), "is the broker's own")
		refused("deleted", "undelete or declare it")
		d.meta.Must(&state.SwapSeal{Now: state.Seal{Role: state.SealLeaving}})
		refused("q", door.ErrSealed.Error())
		d.permit("", ".*")
		refused("q", "ACCESS_REFUSED")
	})
}

func TestQuotaHoldsUpAReplay(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		end := time.Now().Add(time.Minute)
		d.cfg.Quota = func(string) string { return map[bool]string{true: "a quota"}[time.Now().Before(end)] }
		r, err := d.newRun(selection.TaskRequest{Destination: &selection.Destination{To: "q"}}, &state.Queue{},
			Operator{Record: func(string) {}})
		if err != nil {
			t.Fatal(err)
		}
		r.replay = &replay{}
		if err := r.await(d.ctx); err != nil || time.Now().Before(end) {
			t.Errorf("the replay goes on %v early: %v", time.Until(end), err)
		}
	})
}
