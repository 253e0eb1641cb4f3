package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// clockNotice is how long the nodes take to store that a clock was set. A cluster that stops as a whole before that can only believe its clocks.
const clockNotice = 1200 * time.Millisecond

// wrongClocks remembers by how much the clocks of a history's machines have been wrong.
type wrongClocks struct {
	mu      sync.Mutex
	offsets []time.Duration
	// prevailed: half of a cluster's clocks or more were wrong at once, so its real time may have followed them.
	prevailed bool
}

// setClocks sets the clocks of some of the cluster's machines.
func (c *Cluster) setClocks(ahead time.Duration, nodes ...*Node) {
	w := &c.net.clocks
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range nodes {
		n.ahead.Store(int64(ahead))
	}
	wrong := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return n.ahead.Load() == 0 })
	w.offsets = append(w.offsets, ahead)
	w.prevailed = w.prevailed || 2*len(wrong) >= len(c.Nodes)
}

// setClock sets the clock of a machine, or those of all. Half of the time they stay wrong until the history ends.
func setClock(n *Node, rng *rand.Rand) (mend func()) {
	most := oneOf(rng, time.Minute, 24*time.Hour, 365*24*time.Hour)
	ahead := oneOf[time.Duration](rng, -1, 1) * upTo(rng, most)
	own := seeded(uint64(ahead))
	nodes, corrected := oneOf(own, []*Node{n}, []*Node{n}, n.c.Nodes), own.IntN(2) == 0
	n.c.Note(fmt.Sprintf("%d clocks are ahead by %v", len(nodes), ahead))
	n.c.setClocks(ahead, nodes...)
	time.Sleep(clockNotice)
	if corrected {
		time.Sleep(upTo(own, 5*time.Second))
		n.c.Note("the clocks are corrected")
		n.c.setClocks(0, nodes...)
		time.Sleep(clockNotice)
	}
	return func() {}
}

// allows reports whether a broker may give an instant, in whole seconds, to what has happened between from and now.
func (w *wrongClocks) allows(instant, from time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	fits := func(offset time.Duration) bool {
		at := instant.Add(-offset)
		return !at.Before(from.Add(-2*time.Second)) && !at.After(time.Now().Add(time.Second))
	}
	return fits(0) || w.prevailed && slices.ContainsFunc(w.offsets, fits)
}

// deathOf is the time in the newest entry of x-death.
func deathOf(d *rabbit.Delivery) (at time.Time, has bool) {
	deaths, _ := d.Headers["x-death"].([]any)
	if len(deaths) > 0 {
		newest, _ := deaths[0].(rabbit.Table)
		at, has = newest["time"].(time.Time)
	}
	return at, has
}

// checkDeath complains of a dead letter whose time no majority's clocks have shown.
func (s *clients) checkDeath(d *rabbit.Delivery) {
	if at, has := deathOf(d); has && !s.c.net.clocks.allows(at, s.h.began) {
		s.h.complain("%s is said to have died at %v", parseMessage(d.Body), at)
	}
}
