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
	// fetchDelay gives the other nodes time to finish a round.
	fetchDelay = 500 * time.Millisecond
	// The past is stored every saveInterval, and so much less often that no more than saveRate bytes a second are
	// written.
	saveInterval = 30 * time.Second
	saveRate     = 256 << 10
	// The same for a node without new events or messages, whose disk should rest.
	idleSaveInterval = 5 * time.Minute
	idleSaveRate     = 400

	// lossInterval lies between two writes of the losses, so that a series of them leaves the disk to the messages.
	lossInterval = 200 * time.Millisecond

	lastSaveTimeout = 5 * time.Second
)

// atFloor reports whether the metadata have reached the floor. Until then, the node leaves its stored past as it is.
func (r *Recorder) atFloor() (reached bool) {
	r.n.View(func(s *state.State) { reached = s.AtFloor() })
	return reached
}

// fetchPast copies what the other nodes have recorded, after each round. A witness is too small a machine for that.
func (r *Recorder) fetchPast() {
	for !r.cfg.Config.Witness && r.awaitRound(fetchDelay) {
		var nodes []*state.Node
		if r.n.CaughtUp() {
			r.n.View(func(s *state.State) { nodes = s.Nodes() })
		}
		for _, n := range nodes {
			if n.Name == r.cfg.Node || !r.n.Hears(n.Name) {
				continue
			}
			if err := r.past.Fetch(r.ctx, n.Name, r.from.Peer(n.Name)); err != nil {
				r.cfg.Log.Debug("could not copy a peer's history; the next round tries again", "peer", n.Name, "error",
					err)
			}
		}
	}
}

// storePast runs saveAtIntervals until the node ends. A disk that hangs must not keep the node from stopping, so the
// last write is then left to the end of the process, as those of the message store are.
func (r *Recorder) storePast() {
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

// saveAtIntervals reads the stored past, and then stores it again and again, the last time when the node ends.
func (r *Recorder) saveAtIntervals() {
	for !r.atFloor() || !r.openPast() {
		if !retry.Sleep(r.ctx, lossInterval) { // a start finds the losses that a damaged disk has caused
			return
		}
	}
	var losses sync.WaitGroup
	defer losses.Wait()
	losses.Go(r.saveLosses)
	var saved pastMark
	for failed := false; r.ctx.Err() == nil; {
		retry.Sleep(r.ctx, saveInterval+time.Duration(r.past.Series.Bytes()/saveRate)*time.Second)
		if r.n.Alarms.Own()&alarms.Disk != 0 && r.past.Series.Bytes() > saveRate { // messages need what is left
			continue
		}
		now := pastMark{
			time.Now(), r.past.Events.News(saved.events, math.MaxInt).Next,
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

// pastMark is how much had happened at some time.
type pastMark struct {
	at       time.Time
	events   history.Cursor
	messages []uint64
}

// idleSince says whether a past of some bytes need not be stored again yet.
func (m pastMark) idleSince(saved pastMark, bytes int) bool {
	return m.events == saved.events && slices.Equal(m.messages, saved.messages) &&
		m.at.Sub(saved.at) < idleSaveInterval+time.Duration(bytes/idleSaveRate)*time.Second
}

// saveLosses stores each loss at once. A node that has just lost messages is likely to end, and no other may know yet.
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

// openPast is false if it has to be tried again.
func (r *Recorder) openPast() bool {
	err := r.past.Open(r.cfg.Machine.Files(), r.cfg.DataDir)
	if errors.Is(err, historystore.ErrUnreadable) {
		r.cfg.Log.Warn("stored charts and events are not used; they come from the other nodes", "error", err)
		return true
	}
	return err == nil
}
