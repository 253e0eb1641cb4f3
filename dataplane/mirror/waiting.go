package mirror

import "warren/dataplane/gm"

// SyncState says whether a master has a synchronisation to finish, and what that waits for.
type SyncState struct {
	// Steps grows whenever a mirror's answer advances a synchronisation of the present term.
	Steps uint64
	// Node is the node of a mirror that is being synchronised or asked for lost messages, or "" if there is none.
	Node string
	// Cause is a clause that says what the master waits for. It is "" if the next step is the master's.
	Cause string
	// NoRoom is the node on whose disk a transfer waits for room, or "" if there is none.
	NoRoom string
	// Cancelled are the nodes of the mirrors that stay incomplete because an operator has cancelled their synchronisation.
	Cancelled []string
}

// SyncState tells operators why a synchronisation makes no progress.
func (r *Replica) SyncState() SyncState {
	s := SyncState{Steps: r.term.syncSteps}
	if !r.SyncPending() {
		return s
	}
	s.NoRoom = r.mirrorWithoutRoom()
	for _, m := range r.assignment.View.Members {
		if j := r.joiners[m]; j.cancelled && !j.whole {
			s.Cancelled = append(s.Cancelled, m.Node)
		}
		if v := r.retrievals[m]; v != nil && v.lacksRoom {
			s.NoRoom = r.self.Node
		}
		cause, active := r.syncWaitCause(m)
		if active && s.Cause == "" {
			s.Node, s.Cause = m.Node, cause
		}
	}
	return s
}

// mirrorWithoutRoom returns the node of a mirror that is to be synchronised and has said that its disk is full, or "".
func (r *Replica) mirrorWithoutRoom() string {
	for _, m := range r.assignment.View.Members {
		if j, ok := r.joiners[m]; ok && j.interrupted == whyNoRoom && r.needsRun(m, j) {
			return m.Node
		}
	}
	return ""
}

// syncWaitCause says in a clause what this master waits for before the member is synchronised, or has handed back lost messages. cause
// is empty if the next step is the master's. active is false if the master has nothing to finish with that member, or if other
// transfers come first.
func (r *Replica) syncWaitCause(m gm.Member) (cause string, active bool) {
	// j is the master's record of a mirror that is not synchronised, t the running synchronisation, and v the retrieval of lost messages
	// from that mirror. j.whole means that the mirror has all messages, and only the metadata do not say so yet. t.sent, t.acked and
	// t.stored number the last batch that was sent, taken and stored.
	j, joins := r.joiners[m]
	t := r.runs[m]
	switch v := r.retrievals[m]; {
	case v != nil && v.lacksRoom:
		return "the master's disk has no room for the lost messages that the mirror holds; consumers make room", true
	case v != nil && v.paused:
		return "lost messages cannot be fetched from the mirror, because the link is down or the mirror is joining anew", true
	case v != nil && v.verdict != Proceed:
		return "", v.verdict != AwaitTurn
	case v != nil:
		return "the mirror does not send the lost messages that it was asked for", true
	case !joins:
		return "", false
	case j.whole && j.proposed:
		return "the metadata have not recorded the mirror as synchronised", true
	case j.whole:
		return "a disk has not stored the end of the synchronisation, or the master lacks a lease", true
	case t == nil, j.interrupted == whyNoRoom:
		return "the mirror was left out, because " + j.interrupted, r.needsRun(m, j)
	case t.acked < t.sent:
		return "the mirror does not take what it is sent", true
	case t.stored < t.sent:
		return "the mirror's disk does not store what it is sent", true
	case t.waits():
		return "the mirror does not say which messages it holds", true
	}
	return "", t.verdict != AwaitTurn
}
