package simulation

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
)

// A history of effects makes random changes (effects_changes_test.go) to a virtual host whose queues have backlogs, each through one of the
// interfaces that offer it (effects_interfaces_test.go). Before and after each change it observes the cluster as a user would, without the
// code that predicts effects (effects_observation_test.go). These rules must hold:
//
//  1. A message that is gone was named beforehand, in an effect of the kind drops or deletes, and the effect's number is not too low. The effect
//     may name the queue at which the message is dropped as a dead letter. A dead letter that arrives in a queue is not gone, even if that
//     queue's own time to live ends it later.
//  2. A queue that has fewer copies was named in an effect of the kind copies.
//  3. A route for dead letters, an alternate exchange or a link that has ended was named in an effect of the kind routes, unless the
//     operator has taken the dead letter exchange from that very queue.
//  4. A dry run and a refused request lose nothing.

const (
	effectSteps = 24
	shortTTL    = 2 * time.Second
	// effectsSettle is long enough for a message to expire in every queue in turn, for a queue to expire, and for a link to end.
	effectsSettle = 15 * time.Second
)

// effectsHistory is such a history while it is played.
type effectsHistory struct {
	c   *Cluster
	rng *rand.Rand
	// channels has a channel in confirm mode for each virtual host.
	channels  map[string]*probeChannel
	published int
	// deleted has the bodies that each deleted queue had, for its undeletion.
	deleted map[string][]string
	// hidesExpired has the queues in which expired messages may wait behind older ones that have no time to live. Those go when the older ones
	// do, and no effect counts them.
	hidesExpired map[string]bool
}

func playEffects(t *testing.T, sc *Scenario) {
	h := &effectsHistory{rng: seeded(sc.Seed), channels: map[string]*probeChannel{}, deleted: map[string][]string{}, hidesExpired: map[string]bool{}}
	h.c = New(t, Options{Seed: sc.Seed, Nodes: 3, Path: Path{Latency: 200 * time.Microsecond}})
	h.c.Note("an operator changes a topology with backlogs")
	defer h.c.client.kill(true)
	for _, n := range h.c.Nodes {
		n.Start()
	}
	h.c.awaitNodes()
	h.mustCall("POST", "definitions", h.initialDefinitions(), nil)
	time.Sleep(effectsSettle)
	for i := 0; i < effectSteps && !t.Failed(); i++ {
		h.step(h.randomChange)
	}
	if !t.Failed() {
		h.step(deleteShop)
	}
}

// step gives the queues a backlog, makes one change, and checks the rules.
func (h *effectsHistory) step(choose func(observation) topologyChange) {
	routes := h.probeRoutes() // first, since the probes are messages that may push others out
	h.topUp()
	time.Sleep(effectsSettle)
	before := h.observe()
	for name, q := range before {
		if len(q.bodies) > 0 && q.listed.hasShortTTL() {
			h.hidesExpired[name] = true
		}
	}
	change := choose(before)
	doomed := before[change.deletes]
	isFleeting := doomed.listed.hasShortTTL() && len(doomed.bodies) == 0 // such a queue has messages only for a moment
	if isFleeting {
		h.publishTo(change.deletes, 2) // too few for any length limit
		before = h.observe()
	}
	way := oneOf(h.rng, change.interfaces()...)
	h.c.Note(fmt.Sprintf("%s, through %s", change.what, way.name))

	told, proceed := way.try(h, change)
	if proceed != nil {
		if !isFleeting {
			time.Sleep(time.Second)
			h.compare(change.what+", only tried through "+way.name, before, nil, h.observe(), announcement{})
		}
		proceed()
	}
	time.Sleep(shortTTL / 4)
	soon := h.observe()
	time.Sleep(effectsSettle)
	after, what := h.observe(), change.what+", through "+way.name
	h.followDeletions(change, before, after)
	h.compare(what, before, soon, after, told)
	delete(routes, probedRoute{deadLetterRoute, change.endsRouteOf})
	h.compareRoutes(what, routes, h.probeRoutes(), told)
}

// followDeletions remembers the messages of the queues that are gone. If the change has undeleted a queue, it adds that queue's messages to
// the earlier observation, since they must not vanish on their return, unless they would have expired without a dead letter exchange anyway.
func (h *effectsHistory) followDeletions(change topologyChange, before, after observation) {
	for name, q := range before {
		if _, exists := after[name]; !exists {
			h.deleted[name] = q.bodies
			if _, deadLetters := q.listed.setting("dead-letter-exchange"); q.listed.hasShortTTL() && !deadLetters {
				h.deleted[name] = nil
			}
		}
	}
	if name := change.undeletes; name != "" && !slices.Contains(h.undeletable(), name) {
		before[name] = observedQueue{bodies: h.deleted[name]}
		h.c.situations.reach(undeletedQueue)
	}
}

// topUp publishes to each queue, and to the exchanges that the shovel and the link read.
func (h *effectsHistory) topUp() {
	for _, q := range h.queues() {
		if slices.Contains(effectQueues, q.Name) && q.Messages < 8 {
			h.publishTo(q.Name, 4+h.rng.IntN(8))
		}
	}
	h.isRouted(shop, "amq.direct", "shovelled")
	h.isRouted(upstreamVHost, "feed", "")
}

func (h *effectsHistory) publishTo(queue string, count int) {
	for range count {
		h.isRouted(shop, "", queue)
	}
}

// isRouted publishes a new message, and reports whether it has reached a queue, even one that has refused it. The exchange must exist.
func (h *effectsHistory) isRouted(vhost, exchange, key string) bool {
	ch := h.channelIn(vhost)
	h.published++
	m := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: fmt.Append(nil, "m", h.published)}
	confirm, err := ch.PublishWithDeferredConfirm(exchange, key, true, false, m)
	must(h.c.t, err)
	confirm.Wait()
	select {
	case <-ch.returned:
		return false
	default:
		return true
	}
}

// compare checks the messages and the copies of two observations against what the operator was told. soon is an observation in between.
func (h *effectsHistory) compare(what string, before, soon, after observation, told announcement) {
	for _, name := range slices.Sorted(maps.Keys(before)) {
		was := before[name]
		if now, exists := after[name]; exists && now.copies < was.copies {
			h.c.situations.reach(changeCostsCopies)
			if !told.names(name, info.EffectCopies) {
				h.c.t.Errorf("%s: the copies of %q go from %d to %d; the operator was told %s", what, name, was.copies, now.copies, told)
			}
		}
		gone := lostMessages(name, before, soon, after)
		if gone == 0 {
			continue
		}
		h.c.situations.reach(changeCostsMessages)
		foreseen := told.mostLost(append(after.deadLetterPath(name), was.owner)...)
		isTooLow := foreseen != info.UnknownMessages && foreseen < int64(gone) && !h.hidesExpired[name]
		if foreseen == 0 || isTooLow {
			h.c.t.Errorf("%s: %d messages of %q are gone, and %d were foreseen; the operator was told %s\nbefore: %s\nafter: %s",
				what, gone, name, foreseen, told, before, after)
		}
	}
}

// lostMessages counts the messages that have left a queue, and have arrived in no other.
func lostMessages(name string, before, soon, after observation) (gone int) {
	if before[name].owner != "" { // The destinations of the shovel and the link take nothing.
		return max(0, before[name].waiting-after[name].waiting)
	}
	arrived := func(in observation, body string) bool {
		for other, q := range in {
			if slices.Contains(q.bodies, body) && !slices.Contains(before[other].bodies, body) {
				return true
			}
		}
		return false
	}
	for _, body := range before[name].bodies {
		if !slices.Contains(after[name].bodies, body) && !arrived(soon, body) && !arrived(after, body) {
			gone++
		}
	}
	return gone
}

// compareRoutes checks that each route which has ended was named. The route of a queue or exchange that is itself gone does not count.
func (h *effectsHistory) compareRoutes(what string, before, after map[probedRoute]bool, told announcement) {
	for _, r := range slices.SortedFunc(maps.Keys(before), func(a, b probedRoute) int { return strings.Compare(a.String(), b.String()) }) {
		if works, exists := after[r]; !before[r] || !exists || works {
			continue
		}
		h.c.situations.reach(changeEnds + r.kind)
		if !told.names(r.of, info.EffectRoutes) {
			h.c.t.Errorf("%s: %s has ended; the operator was told %s", what, r, told)
		}
	}
}
