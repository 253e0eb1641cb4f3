package recorder

import (
	"fmt"
	"strconv"

	"warren/ctl/admin/history"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/queues/contents"
	"warren/metadata/state"
)

// This file adds to the history what becomes of the messages that a queue has lost. The node of the queue's master compares the history
// with the queue in each round of sampling. It keeps no state of its own, so any later master continues the story, also after a restart.

// noteReturns adds the events of the kind history.Return that are due for the queues whose masters are on this node.
func (r *Recorder) noteReturns() {
	stories := map[uint64]history.OpenLoss{}
	var queues []*state.Queue
	var nodes []*state.Node
	open := r.past.Events.OpenLosses()
	if len(open) == 0 {
		return
	}
	r.n.View(func(s *state.State) {
		nodes = s.Nodes()
		for _, loss := range open {
			if q, exists := s.Queue(loss.Last.VHost, loss.Last.Queue); exists && q.Status == state.QueueRunning && q.Master == r.cfg.Node {
				queues, stories[q.ID] = append(queues, q), loss
			}
		}
	})
	_, _ = r.n.Masters.Figures(r.ctx, queues, func(q *state.Queue, f info.Figures) error { // the next round asks a silent queue again
		if e, due := returnEvent(stories[q.ID], q, nodes, f); due {
			e.Time = max(r.n.Now().UnixMilli(), stories[q.ID].Last.Time+1) // the clock of the previous master's node may have been ahead
			r.past.Events.Add(e)
		}
		return nil
	})
}

// returnEvent returns the event that brings the story of a queue's loss up to date, if one is due.
func returnEvent(story history.OpenLoss, q *state.Queue, nodes []*state.Node, f info.Figures) (e history.Event, due bool) {
	e = history.Event{
		Kind: history.Return, VHost: q.Vhost, Queue: q.Name, Node: q.Master, Subject: strconv.FormatUint(q.ID, 10),
		Returned: f.Regained + q.LateSalvaged,
	}
	// The history knows a queue by its name, so the story may be that of a deleted queue. A queue's ID is the index of its declaration.
	isItsStory := q.LastLossEpoch > 0 || e.Returned > 0 || f.Lost > 0 || f.LostMore || story.Index >= q.ID
	if !f.Known || !isItsStory {
		return e, false
	}
	announced := story.Last.Reason == history.ConditionBegan
	if c := contents.OfQueue(q, nodes, f); c.MayGrow() {
		e.Reason, e.Text = history.ConditionBegan, fmt.Sprintf("queue '%s' is incomplete: %s", q.Name, c.DescribeReturning())
		return e, !announced
	}
	returned := e.Returned
	if story.Ended.Subject == e.Subject {
		returned -= min(returned, story.Ended.Returned)
	}
	fate := "returned"
	if q.Purge != nil && q.Purge.Epoch >= q.LastLossEpoch { // the queue's account does not tell the two apart
		fate = "returned or been purged"
	}
	lost := strconv.FormatUint(f.Lost, 10)
	if f.LostMore || q.Recovered {
		lost = "an unknown number"
	}
	e.Reason = history.ConditionEnded
	switch {
	case lost != "0":
		e.Reason = history.Partly
		e.Text = fmt.Sprintf("of the missing messages of queue '%s', %d have %s, and %s are lost", q.Name, returned, fate, lost)
		return e, announced || returned > 0 // otherwise the loss is the last word
	case returned > 0:
		e.Text = fmt.Sprintf("all missing messages of queue '%s' have %s (%d)", q.Name, fate, returned)
	default:
		e.Text = fmt.Sprintf("queue '%s' turns out to lack no messages", q.Name)
	}
	return e, true
}
