package node

import (
	"errors"
	"io/fs"
	"math"
	"slices"
	"sync"
	"time"

	"warren/ctl/history"
	"warren/ctl/past"
	"warren/dataplane/broker/alarms"
	"warren/metadata/state"
	"warren/retry"
)

const (
	// fetchDelay gives the other nodes time to finish a round.
	fetchDelay = 500 * time.Millisecond
	// The past is stored every saveInterval, and so much less often that no more than saveRate bytes a second are written.
	saveInterval = 30 * time.Second
	saveRate     = 256 << 10
	// The same for a node without new events or messages, whose disk should rest.
	idleSaveInterval = 5 * time.Minute
	idleSaveRate     = 400

	// lossInterval lies between two writes of the losses, so that a series of them leaves the disk to the messages.
	lossInterval = 200 * time.Millisecond

	lastSavePatience = 5 * time.Second
)

// keepsPast says whether the nodes copy and store their samples and events.
func (a *adapter) keepsPast() (enabled bool) {
	a.n.View(func(s *state.State) { enabled = s.FeatureEnabled(state.FeatureRelease3) })
	return enabled
}

// fetchPast copies what the other nodes have recorded, after each round. A witness is too small a machine for that.
func (a *adapter) fetchPast() {
	for !a.cfg.Config.Witness && a.awaitRound(fetchDelay) {
		var nodes []*state.Node
		if a.n.CaughtUp() && a.keepsPast() {
			a.n.View(func(s *state.State) { nodes = s.Nodes() })
		}
		for _, n := range nodes {
			if n.Name == a.cfg.Node || !a.n.Hears(n.Name) {
				continue
			}
			if err := a.web.past.Fetch(a.web.ctx, n.Name, a.peer(n.Name)); err != nil {
				a.cfg.Log.Debug("could not copy a peer's history; the next round tries again", "peer", n.Name, "error", err)
			}
		}
	}
}

// storePast runs saveAtIntervals until the node ends. A disk that hangs must not keep the node from stopping, so the
// last write is then left to the end of the process, as those of the message store are.
func (a *adapter) storePast() {
	done := make(chan struct{})
	go func() {
		defer close(done)
		a.saveAtIntervals()
	}()
	<-a.web.ctx.Done()
	select {
	case <-done:
	case <-time.After(lastSavePatience):
		a.cfg.Log.Warn("the disk has not stored the last charts and events in time; the node stops without them")
	}
}

// saveAtIntervals reads the stored past, and then stores it again and again, the last time when the node ends.
func (a *adapter) saveAtIntervals() {
	for !a.keepsPast() || !a.openPast() {
		if !retry.Sleep(a.web.ctx, lossInterval) { // a start finds the losses that a damaged disk has caused
			return
		}
	}
	var losses sync.WaitGroup
	defer losses.Wait()
	losses.Go(a.saveLosses)
	var saved pastMark
	for failed := false; a.web.ctx.Err() == nil; {
		retry.Sleep(a.web.ctx, saveInterval+time.Duration(a.web.past.Series.Bytes()/saveRate)*time.Second)
		if a.n.Alarms.Own()&alarms.Disk != 0 && a.web.past.Series.Bytes() > saveRate { // messages need what is left
			continue
		}
		now := pastMark{time.Now(), a.web.past.Events.News(saved.events, math.MaxInt).Next, a.n.Traffic.Messages(a.n.Traffic.Node).Counts}
		if a.web.ctx.Err() == nil && !failed && now.idleSince(saved, a.web.past.Series.Bytes()) {
			continue
		}
		saved = now
		err := a.web.past.Save(a.cfg.Machine.Files(), a.cfg.DataDir)
		if err != nil && !failed && !errors.Is(err, fs.ErrNotExist) {
			a.cfg.Log.Warn("could not store charts and events; after a restart they come from the other nodes", "error", err)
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
func (a *adapter) saveLosses() {
	for {
		select {
		case <-a.web.past.Events.LossAdded():
		case <-a.web.ctx.Done():
			return
		}
		err := a.web.past.SaveLosses(a.cfg.Machine.Files(), a.cfg.DataDir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			a.cfg.Log.Warn("could not store a loss of messages in the history; the other nodes copy it", "error", err)
		}
		retry.Sleep(a.web.ctx, lossInterval)
	}
}

// openPast is false if it has to be tried again.
func (a *adapter) openPast() bool {
	err := a.web.past.Open(a.cfg.Machine.Files(), a.cfg.DataDir)
	if errors.Is(err, past.ErrUnreadable) {
		a.cfg.Log.Warn("stored charts and events are not used; they come from the other nodes", "error", err)
		return true
	}
	return err == nil
}
