package queuehost

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/link"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/retry"
)

// callOffers offers copies to their masters' node. To offer a copy is to ask the queue's master to admit it to the view. The answer names
// the queues to offer next. It begins with the awaited queues, whose masters hold confirms back until they get an offer, the longest wait
// first. Then come endOfAwaited, and other queues that clients use.
const callOffers = "mirror.offers"

// endOfAwaited is no queue's ID, so nodes of 0.8.0 ignore it. Their own answers lack it.
const endOfAwaited = 0

const (
	// offersAtOnce is how many copies one call offers. The next call follows when the master's node has handled them, so mirrors join at
	// the pace at which their masters admit them.
	offersAtOnce = 256
	// Copies that are not in their views yet are offered again after a pause that grows from offerMin to offerMax.
	offerMin = 50 * time.Millisecond
	offerMax = 2 * time.Second
)

// offers tells the nodes of masters which copies on this node are open and waiting to enter their views.
type offers struct {
	host *Host

	mu sync.Mutex
	to map[string]*offerList // by the masters' node; each list has a goroutine
}

// offerList holds the copies that are offered to the masters on one node. open has all copies that are waiting to enter their views, each
// with the time at which its last offer ended, or the zero time if it is due for an offer. added wakes the list's goroutine.
type offerList struct {
	open map[*queueCopy]time.Time
	// wanted, busy and idle are the copies to offer next, in that order; some may no longer be due. wanted follows the last answer of the
	// masters' node.
	wanted, busy, idle []*queueCopy
	added              chan struct{}
}

// add offers a copy to its master's node repeatedly, until remove is called.
func (o *offers) add(master string, c *queueCopy) {
	o.mu.Lock()
	defer o.mu.Unlock()
	l := o.to[master]
	if l == nil {
		l = &offerList{open: map[*queueCopy]time.Time{}, added: make(chan struct{}, 1)}
		o.to[master] = l
		o.host.tasks.Go(func() { o.run(master, l) })
	}
	l.push(c)
	select {
	case l.added <- struct{}{}:
	default:
	}
}

// push queues a copy for the next offers. Copies that clients use go first.
func (l *offerList) push(c *queueCopy) {
	l.open[c] = time.Time{}
	if c.actor.IsBusy() {
		l.busy = append(l.busy, c)
	} else {
		l.idle = append(l.idle, c)
	}
}

func (o *offers) remove(master string, c *queueCopy) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if l := o.to[master]; l != nil {
		delete(l.open, c)
	}
}

// run offers the list's copies to one node until all have entered their views. When all were offered, it repeats the offers after
// a pause that grows.
func (o *offers) run(master string, l *offerList) {
	ctx := o.host.ctx
	for pause, again := offerMin, time.Now().Add(offerMin); ctx.Err() == nil; {
		copies, ended := o.take(master, l)
		switch {
		case ended:
			return
		case len(copies) > 0:
			o.prioritise(l, copies, o.call(master, copies))
			continue
		}
		select {
		case <-l.added:
			pause = offerMin
			if time.Until(again) > pause {
				again = time.Now().Add(pause)
			}
		case <-time.After(time.Until(again)):
			// Each offer wakes the queue's master, so a long list is repeated less often.
			pause = max(retry.Backoff{Max: offerMax}.After(pause), time.Duration(o.repeat(l)/offersAtOnce)*offerMin)
			again = time.Now().Add(pause)
		case <-ctx.Done():
		}
	}
}

// take returns the copies to offer next. ended says that no copy is left, and that the list has been dropped.
func (o *offers) take(master string, l *offerList) (copies []*queueCopy, ended bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(l.open) == 0 {
		delete(o.to, master)
		return nil, true
	}
	for _, next := range []*[]*queueCopy{&l.wanted, &l.busy, &l.idle} {
		for ; len(*next) > 0 && len(copies) < offersAtOnce; *next = (*next)[1:] {
			c := (*next)[0]
			if offered, waits := l.open[c]; waits && offered.IsZero() {
				copies, l.open[c] = append(copies, c), time.Now()
			}
		}
	}
	return copies, false
}

// repeat queues all waiting copies for another offer, and returns their number.
func (o *offers) repeat(l *offerList) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	for c := range maps.Keys(l.open) {
		l.push(c)
	}
	return len(l.open)
}

// prioritise follows the offer of some copies. It puts the copies of the queues that the answer names ahead of all others, and has those
// opened first that are not open yet.
func (o *offers) prioritise(l *offerList, offered []*queueCopy, answer []uint64) {
	o.host.prioritise(answer)
	wanted := make([]*queueCopy, len(answer)) // nil for a queue without a copy here, which is never due
	for i, id := range answer {
		wanted[i] = o.host.copy(backingqueue.ID(id))
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	now := time.Now()
	for _, c := range offered {
		if !l.open[c].IsZero() {
			l.open[c] = now
		}
	}
	// If an awaited copy has been offered before, that offer was lost or refused. The copy must not wait for the repeat, which follows
	// all other copies.
	for _, c := range wanted[:max(0, slices.Index(answer, endOfAwaited))] {
		if last, waits := l.open[c]; waits && now.Sub(last) >= offerMin {
			l.open[c] = time.Time{}
		}
	}
	l.wanted = wanted
}

// call offers copies to their masters on one node, and returns the queues that this node should offer next. A failure is only logged,
// since run repeats the offers.
func (o *offers) call(master string, copies []*queueCopy) (wanted []uint64) {
	h := o.host
	ids := make([]uint64, len(copies))
	for i, c := range copies {
		ids[i] = uint64(c.id)
	}
	ctx, cancel := context.WithTimeout(h.ctx, callTimeout)
	defer cancel()
	err := Remote{Caller: h.cfg.Peers}.ask(ctx, master, callOffers, ids, &wanted)
	if err != nil && h.ctx.Err() == nil {
		h.cfg.Log.Debug("could not offer copies to their masters", "peer", master, "copies", len(ids), "error", err)
	}
	return wanted
}

// offers answers callOffers. It asks each master on this node to admit the caller's copy, and waits until all have decided.
func (s Server) offers(ctx context.Context, from link.PeerID, body []byte) ([]byte, error) {
	ids, err := decodeQueueIDs(body)
	if err != nil {
		return nil, err
	}
	h := s.Host()
	if h == nil {
		return nil, copyaccess.ErrNoCopy
	}
	node, done, posted := protocol.NodeID{Name: from.Node, Incarnation: from.Incarnation}, make(chan struct{}, len(ids)), 0
	for _, id := range ids {
		c, err := s.copy(id)
		if err == nil && c.actor.PostAlways(step(func() error {
			if err := c.leases.admit(node); err != nil {
				c.log.Debug("mirror cannot enter the view yet", "peer", node.Name, "error", err)
			} else {
				c.noteOffer(node)
			}
			done <- struct{}{}
			return nil
		})) == nil {
			posted++
		}
	}
	for range posted {
		select {
		case <-done:
		case <-ctx.Done():
			return nil, fmt.Errorf("take the offers of %s: %w", from.Node, ctx.Err())
		}
	}
	awaited := h.admissions.longestWaiting(from.Node, offersAtOnce)
	return link.Marshal(slices.Concat(awaited, []uint64{endOfAwaited}, h.watch.usedQueues(offersAtOnce-len(awaited))))
}
