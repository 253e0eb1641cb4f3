package recorder

import (
	"errors"
	"io/fs"
	"math"
	"slices"
	"sync"
	"time"

	"warren/ctl/admin/history"
	"warren/ctl/monitor/historystore"
	"warren/dataplane/broker/host/alarms"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

const (
	// fetchDelay gives the other nodes time to finish a round of sampling before their samples are fetched.
	fetchDelay = 500 * time.Millisecond
	// The past, which is the node's copy of the charts' samples and the events, is saved every saveInterval. The interval grows with its
	// size, so that no more than saveRate bytes a second are written.
	saveInterval = 30 * time.Second
	saveRate     = 256 << 10
	// These replace saveInterval and saveRate on a node without new events or messages, whose disk should rest.
	idleSaveInterval = 5 * time.Minute
	idleSaveRate     = 400

	// lossInterval is the pause between two writes of the events about lost messages, so that a burst of them does not compete with
	// messages for the disk.
	lossInterval = 200 * time.Millisecond

	lastSaveTimeout = 5 * time.Second
)

// hasRequiredFeatures reports whether the cluster has enabled the feature flags that this version requires as a minimum (the floor). Until then, the
// node does not touch its stored past.
func (r *Recorder) hasRequiredFeatures() (reached bool) {
	r.n.View(func(s *state.State) { reached = s.AtFloor() })
	return reached
}

// fetchPeerHistory copies the other nodes' samples and events after each round of sampling. A witness does not, because its machine is too small.
func (r *Recorder) fetchPeerHistory() {
	for !r.cfg.Config.Witness && r.awaitSamplingRound(fetchDelay) {
		var nodes []*state.Node
		if r.n.CaughtUp() {
			r.n.View(func(s *state.State) { nodes = s.Nodes() })
		}
		for _, n := range nodes {
			if n.Name == r.cfg.Node || !r.n.IsResponsive(n.Name) {
				continue
			}
			if err := r.past.Fetch(r.ctx, n.Name, r.from.Peer(n.Name)); err != nil {
				r.cfg.Log.Debug("could not copy a peer's history; the next round tries again", "peer", n.Name, "error",
					err)
			}
		}
	}
}

// persistHistory runs saveAtIntervals until the node ends. A disk that hangs must not keep the node from stopping, so the last write is
// abandoned after lastSaveTimeout, as those of the message store are.
func (r *Recorder) persistHistory() {
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.saveAtIntervals()
	}()
	<-r.ctx.Done()
	select {
	case <-done:
	case <-time.After(lastSaveTimeout):
		r.cfg.Log.Warn("the disk has not stored the last charts and events in time; the node stops without them")
	}
}

// saveAtIntervals loads the stored past, and then saves it periodically, for the last time when the node ends.
func (r *Recorder) saveAtIntervals() {
	for !r.hasRequiredFeatures() || !r.loadStoredHistory() {
		if !retry.Sleep(r.ctx, lossInterval) { // retry soon, since a start may find losses from a damaged disk
			return
		}
	}
	var losses sync.WaitGroup
	defer losses.Wait()
	losses.Go(r.saveLosses)
	var saved activityMark
	for failed := false; r.ctx.Err() == nil; {
		retry.Sleep(r.ctx, saveInterval+time.Duration(r.past.Series.Bytes()/saveRate)*time.Second)
		if r.n.Alarms.Local()&alarms.Disk != 0 && r.past.Series.Bytes() > saveRate { // messages need the remaining space
			continue
		}
		now := activityMark{
			time.Now(), r.past.Events.EventsAfter(saved.events, math.MaxInt).Next,
			r.n.Traffic.Messages(r.n.Traffic.Node).Counts,
		}
		if r.ctx.Err() == nil && !failed && now.idleSince(saved, r.past.Series.Bytes()) {
			continue
		}
		saved = now
		err := r.past.Save(r.cfg.Machine.Files(), r.cfg.DataDir)
		if err != nil && !failed && !errors.Is(err, fs.ErrNotExist) {
			r.cfg.Log.Warn("could not store charts and events; after a restart they come from the other nodes", "error",
				err)
		}
		failed = err != nil
	}
}

// activityMark records the position in the events and the message counters at some time, so that an idle node can be recognised.
type activityMark struct {
	at       time.Time
	events   history.Cursor
	messages []uint64
}

// idleSince says whether a save can be skipped, because nothing has happened since saved and the idle interval for a past of this size has
// not passed.
func (m activityMark) idleSince(saved activityMark, bytes int) bool {
	return m.events == saved.events && slices.Equal(m.messages, saved.messages) &&
		m.at.Sub(saved.at) < idleSaveInterval+time.Duration(bytes/idleSaveRate)*time.Second
}

// saveLosses stores each event about lost messages at once. A node that has just lost messages is likely to end soon, and no other node may
// have copied the event yet.
func (r *Recorder) saveLosses() {
	for {
		select {
		case <-r.past.Events.LossAdded():
		case <-r.ctx.Done():
			return
		}
		err := r.past.SaveLosses(r.cfg.Machine.Files(), r.cfg.DataDir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			r.cfg.Log.Warn("could not store a loss of messages in the history; the other nodes copy it", "error", err)
		}
		retry.Sleep(r.ctx, lossInterval)
	}
}

// loadStoredHistory loads the stored past. It returns false if that has to be retried.
func (r *Recorder) loadStoredHistory() bool {
	err := r.past.Open(r.cfg.Machine.Files(), r.cfg.DataDir)
	if errors.Is(err, historystore.ErrUnreadable) {
		r.cfg.Log.Warn("stored charts and events are not used; they come from the other nodes", "error", err)
		return true
	}
	return err == nil
}
