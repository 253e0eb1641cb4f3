package queuehost

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"warren/dataplane/origin"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// simSteps is how many faults one simulation has. Each is followed by publishes on every node.
const simSteps = 25

// faults are what a simulation chooses from.
type faults struct {
	*world
	r *rand.Rand
	q backingqueue.ID
}

// step lets something happen: a planned move, a lease that expires for a while, a link that breaks, a slow leader of the metadata, or a
// node that is killed and comes back.
func (f *faults) step() (what string) {
	nodes := f.all()
	i := f.r.IntN(len(nodes))
	n, o := nodes[i], nodes[(i+1+f.r.IntN(len(nodes)-1))%len(nodes)]
	switch f.r.IntN(8) {
	case 0, 1:
		q := f.record(f.q)
		_ = Remote{Caller: n.links}.Move(f.t.Context(), q.Master, q.ID, o.id.Name) // refused where it is master already, or not synchronised
		return fmt.Sprintf("move from %s to %s", q.Master, o.id.Name)
	case 2, 3:
		n.lease(o, false)
		return fmt.Sprintf("%s loses its lease of %s", n.id.Name, o.id.Name)
	case 4, 5:
		n.links.Reset(o.id.Name)
		return fmt.Sprintf("the link between %s and %s breaks", n.id.Name, o.id.Name)
	case 6:
		f.holdBack(func(state.Command) bool { return true })
		return "nothing is committed for a while"
	}
	f.heal()
	f.synced(f.q, len(nodes)) // nobody promises anything when the last synchronised copy dies
	f.restart(i)
	return fmt.Sprintf("%s is killed and comes back", n.id.Name)
}

// heal ends what lasts.
func (f *faults) heal() {
	f.holdBack(nil)
	for _, n := range f.all() {
		for _, o := range f.all() {
			n.lease(o, true)
		}
	}
}

// Whatever happens to masters, mirrors, leases and links: each confirmed message is in the queue once, in its publisher's order, and no message is
// there twice.
func TestConfirmedMessagesSurvive(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) { simulate(t, w, seed) })
		})
	}
}

func simulate(t *testing.T, w *world, seed uint64) {
	w.SetPolicy("^q$", mirrored)
	id := w.declare(w.nodes[0], "q")
	w.synced(id, 3)
	f := &faults{w, rand.New(rand.NewPCG(seed, 1)), id}
	type publish struct {
		n      *node
		number uint64
	}
	published := map[string]publish{}
	var history []string
	for step := range simSteps {
		history = append(history, f.step())
		for _, n := range w.all() {
			for i := range 4 {
				body := fmt.Sprintf("%s/%d %d", n.id.Name, n.id.Incarnation, 4*step+i)
				published[body] = publish{n, n.publish(id, body)}
			}
		}
		if f.r.IntN(3) == 0 {
			f.heal()
		}
	}
	f.heal()
	w.until("every publish of a node that lives is confirmed", func() bool {
		for _, p := range published {
			if slices.Contains(w.all(), p.n) && !p.n.confirmed(id, p.number) {
				return false
			}
		}
		return true
	})
	var held []string
	reader := w.all()[0]
	for {
		got := reader.call(id, func(core *origin.Attachment) (uint64, error) { return core.Get(channel, true) })
		w.until("the queue answers", func() bool { return got() != nil })
		if got().Get == nil {
			break
		}
		held = append(held, string(got().Get.Message.Body))
	}
	last := map[string]int{}
	for _, body := range held {
		publisher, text, _ := strings.Cut(body, " ")
		number, _ := strconv.Atoi(text)
		if before, seen := last[publisher]; seen && number <= before {
			t.Errorf("%s: message %d comes after %d", publisher, number, before)
		}
		last[publisher] = number
	}
	for body, p := range published {
		if p.n.confirmed(id, p.number) && !slices.Contains(held, body) {
			t.Errorf("message %q was confirmed and is gone", body)
		}
	}
	if t.Failed() {
		t.Logf("%d of %d messages held after: %s", len(held), len(published), strings.Join(history, "; "))
	}
}
