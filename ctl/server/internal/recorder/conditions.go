package recorder

import (
	"fmt"
	"strings"
	"time"

	"warren/ctl/admin/history"
	"warren/ctl/monitor/doctor"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge"
	"warren/metadata/parameter"
	"warren/metadata/policy"
	"warren/metadata/state"
)

const (
	conditionInterval = time.Second
	// bridgeGrace is how long a bridge (a shovel or federation link) must fail before the history records that. It keeps quick
	// reconnections out.
	bridgeGrace = 10 * time.Second
)

// followConditions polls the states that only this node knows, and adds their changes to the history: the node's pauses, and the failures
// of its shovels and federation links.
func (r *Recorder) followConditions() {
	paused, bridges := false, map[bridgeName]bridgeState{}
	tick := time.NewTicker(conditionInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			paused = r.notePause(paused)
			bridges = r.noteBridges(bridges)
		case <-r.ctx.Done():
			return
		}
	}
}

// notePause adds an event if the node has paused or resumed since the last check, and returns whether it is paused now.
func (r *Recorder) notePause(was bool) (paused bool) {
	why := r.n.PauseReason()
	paused = why != "" && r.n.CaughtUp()
	if paused == was {
		return paused
	}
	e := history.Event{Time: r.n.Now().UnixMilli(), Kind: history.Pause, Node: r.cfg.Node}
	e.Reason, e.Text = history.ConditionEnded, r.cfg.Node+" is not paused any more"
	if paused {
		e.Reason, e.Text = history.ConditionBegan, fmt.Sprintf("%s paused, and served no clients: %s", r.cfg.Node, why)
		if silent := r.n.SilentNodes(); len(silent) > 0 {
			e.Text += "; it did not hear " + strings.Join(silent, ", ")
		}
	}
	r.past.Events.Add(e)
	return paused
}

type bridgeName struct{ vhost, subject string }

type bridgeState struct {
	failing int64                   // start of the failure in Unix milliseconds; 0 while it runs
	noted   bool                    // the failure is recorded in the history
	defined func(*state.State) bool // reports whether the metadata still define the bridge
}

// noteBridges records the failures of bridges that have begun or ended since the states in before, and returns the new states. The end of a
// failure is recorded by the node that sees the bridge run, which need not be the node on which the failure began.
func (r *Recorder) noteBridges(before map[bridgeName]bridgeState) map[bridgeName]bridgeState {
	now, states := r.n.Now().UnixMilli(), map[bridgeName]bridgeState{}
	// note advances the state of one bridge. Events.IsOngoing reports whether the history has a failure of the bridge that has not ended,
	// which another node may have recorded.
	note := func(vhost, subject, status, failure string, defined func(*state.State) bool) {
		name := bridgeName{vhost, subject}
		s, known := before[name]
		e := history.Event{Time: now, Kind: history.Bridge, Node: r.cfg.Node, VHost: vhost, Subject: subject}
		switch {
		case failure == "" && status != bridge.Running: // neither failing nor running, so there is nothing to record
			return
		case failure == "":
			if (!known || s.failing != 0) && r.past.Events.IsOngoing(e) {
				e.Reason, e.Text = history.ConditionEnded, subject+" runs again"
				r.past.Events.Add(e)
			}
			s = bridgeState{}
		case s.failing == 0:
			s.failing = now
		case !s.noted && now-s.failing >= bridgeGrace.Milliseconds():
			s.noted = true
			if !r.past.Events.IsOngoing(e) {
				e.Time, e.Reason, e.Text = s.failing, history.ConditionBegan, subject+" failed: "+failure
				r.past.Events.Add(e)
			}
		}
		s.defined = defined
		states[name] = s
	}
	for _, s := range r.from.Shovels() {
		note(s.VHost, fmt.Sprintf("shovel '%s'", s.Name), s.State, doctor.ShovelFailure(s), func(st *state.State) bool {
			_, exists := st.Parameter(s.VHost, parameter.ComponentShovel, s.Name)
			return exists
		})
	}
	for _, l := range r.from.Links() {
		subject := fmt.Sprintf("the federation link from '%s' to %s '%s'", l.Upstream, l.Type, l.Queue+l.Exchange)
		note(l.VHost, subject, l.Status, doctor.LinkFailure(l), func(st *state.State) bool {
			return linkIsDefined(st, l)
		})
	}
	for name, s := range before {
		if _, present := states[name]; !present && s.noted {
			r.noteDeletion(name, s, states)
		}
	}
	return states
}

// noteDeletion handles a failed bridge that no longer runs on this node. If the bridge was deleted, it records the end of the failure.
// Otherwise it keeps the bridge in states while the failure lasts, since the bridge may be deleted before it runs anywhere.
func (r *Recorder) noteDeletion(name bridgeName, s bridgeState, states map[bridgeName]bridgeState) {
	e := history.Event{
		Time: r.n.Now().UnixMilli(), Kind: history.Bridge, Node: r.cfg.Node, VHost: name.vhost, Subject: name.subject,
		Reason: history.ConditionEnded, Text: name.subject + " was deleted",
	}
	defined := false
	r.n.View(func(st *state.State) { defined = s.defined(st) })
	switch {
	case !r.past.Events.IsOngoing(e):
	case defined:
		states[name] = s
	default:
		r.past.Events.Add(e)
	}
}

// linkIsDefined says whether a link's upstream exists, and a policy still federates its queue or exchange.
func linkIsDefined(s *state.State, l info.FederationLink) bool {
	var effective policy.Definition
	if q, ok := s.Queue(l.VHost, l.Queue); ok && l.Queue != "" {
		effective = q.Effective
	} else if x, ok := s.Exchange(l.VHost, l.Exchange); ok {
		effective = x.Effective
	}
	_, federated := effective.Upstreams()
	_, exists := s.Parameter(l.VHost, parameter.ComponentUpstream, l.Upstream)
	return exists && federated
}
