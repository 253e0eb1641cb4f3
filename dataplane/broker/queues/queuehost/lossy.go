package queuehost

import (
	"context"
	"slices"
	"sync"
	"time"

	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/link"
	"warren/metadata/base/retry"
)

// A node whose links lose packets hands its masters to nodes with sound links (docs/design/network.md, Lossy links).

// callSoundLinks asks a node whether its links are sound enough for the masters of the caller.
const callSoundLinks = "mirror.sound-links"

const (
	// lossyPoll is how often a node checks whether its links are lossy.
	lossyPoll = 250 * time.Millisecond
	// lossyRound is for how long masters are moved before the links are judged again.
	lossyRound = 5 * time.Second
	// lossyPauseMax is the longest pause after a round in which no master has moved. Each attempt stops its queue for a moment.
	lossyPauseMax = 30 * time.Second
)

// leaveLossyLinks moves this node's masters away whenever its links are lossy. It runs until the incarnation ends.
func (h *Host) leaveLossyLinks() {
	pauses := retry.Backoff{First: lossyPoll, Max: lossyPauseMax}
	for pause := lossyPoll; retry.Sleep(h.ctx, pause); {
		// HasLossyLinks is the failure detector's verdict that a node's links lose packets. The pause grows only while no master can be moved.
		if h.cfg.HasLossyLinks(h.cfg.Self.Name) && h.moveToSoundLinks() {
			pause = pauses.After(pause)
		} else {
			pause = lossyPoll
		}
	}
}

// moveToSoundLinks makes one round of moves, to the nodes that find their own links sound. stuck is true if there were masters to
// move, and none of them has moved.
func (h *Host) moveToSoundLinks() (stuck bool) {
	waiting := h.movableCopies(h.takesMasters)
	if len(waiting) == 0 {
		return false
	}
	sound := h.nodesWithSoundLinks()
	fit := func(node string) bool { return slices.Contains(sound, node) && h.takesMasters(node) }
	leaving := h.movableCopies(fit)
	if len(leaving) == 0 {
		return true
	}
	if !h.cfg.HasLossyLinks(h.cfg.Self.Name) {
		return false // the links have recovered meanwhile, by a detour through another node
	}
	h.cfg.Log.Warn("the links of this node lose packets; moving its masters to nodes with sound links", "masters", len(leaving), "peers", sound)
	ctx, cancel := context.WithTimeout(h.ctx, h.cfg.Peers.Timeout(lossyRound))
	defer cancel()
	h.spreadMasters(ctx, fit)
	return !slices.ContainsFunc(leaving, func(c *queueCopy) bool { return !h.isMovable(c, fit) })
}

// nodesWithSoundLinks asks the other nodes to test their links, and returns those whose links are good. It waits for all answers, up to
// callTimeout. The answers cross this node's lossy links, so one may come much later than another, and the first node to answer must not
// get all masters.
func (h *Host) nodesWithSoundLinks() (sound []string) {
	ctx, cancel := context.WithTimeout(h.ctx, h.cfg.Peers.Timeout(callTimeout))
	defer cancel()
	var calls sync.WaitGroup
	var noting sync.Mutex
	for _, n := range h.currentlyUp() {
		if n.Name == h.cfg.Self.Name || !h.takesMasters(n.Name) {
			continue
		}
		calls.Go(func() {
			if agrees, _ := link.Ask[bool](ctx, h.cfg.Peers, n.Name, callSoundLinks, nil); !agrees { // without an answer there is no evidence
				return
			}
			noting.Lock()
			defer noting.Unlock()
			sound = append(sound, n.Name)
		})
	}
	calls.Wait()
	slices.Sort(sound)
	return sound
}

// soundLinks answers callSoundLinks.
func (s Server) soundLinks(ctx context.Context, from link.PeerID, _ []byte) ([]byte, error) {
	h := s.Host()
	if h == nil {
		return nil, copyaccess.ErrNoCopy
	}
	return link.Marshal(h.cfg.LinksHealthyWithout != nil && h.cfg.LinksHealthyWithout(ctx, from.Node))
}
