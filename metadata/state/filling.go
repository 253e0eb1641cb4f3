package state

import (
	"slices"

	"warren/metadata/placement"
)

// This file decides which mirrors are filled with a queue's backlog, the messages from before the mirror joined, without an operator's
// request. Otherwise each failure of a node would leave a queue with one complete copy fewer, until an operator noticed. Under manual
// synchronisation (ha-sync-mode), only a mirror that a new policy or a new node adds waits for an operator. Any other copy is "owed the
// backlog", which means that the master fills it automatically. That applies to a copy that was once synchronised, the successor of such a
// copy, a copy whose node was down when the queue was declared, and a copy in whose absence the master has confirmed on a single disk.
// Member.AutoSync marks such a member. Queue.PendingAutoSyncMirrors counts the vacancies: the places that are owed the backlog but have no
// member at present.

// SyncsAutomatically reports whether the master copies the queue's backlog to a member without an operator's request.
func (q *Queue) SyncsAutomatically(m Member) bool {
	// The master always synchronises a holder, which may be the only other copy that was complete. It fills no other temporary
	// member.
	return m.Holder || !m.Temporary && (m.AutoSync || q.Effective.HA().SyncMode == "automatic")
}

// WaitsForSyncQueue reports whether a member stays unsynchronised until an operator runs sync_queue. A temporary stand-in does not wait, since it
// needs no backlog.
func (q *Queue) WaitsForSyncQueue(m Member) bool {
	return !m.Synchronised && !m.Temporary && !q.SyncsAutomatically(m)
}

// StandsInTemporarily reports whether the member only gives new messages a second disk while another member is missing. A readmitted holder is
// temporary too, but is synchronised before it leaves.
func (m Member) StandsInTemporarily() bool { return m.Temporary && !m.Holder }

// noteVacancies counts the places that the policy asks for, and that are empty only because nodes are down or drained. Queues that confirm
// by majority have no vacancies.
func (s *State) noteVacancies(q *Queue) {
	if q.Mirrored() && !q.Type.ByMajority() && q.permanentMemberCount() < len(s.nodes.vals) && s.refillsMirrors() {
		q.PendingAutoSyncMirrors = max(q.PendingAutoSyncMirrors, q.CopiesWanted(s.nodes.vals)-q.permanentMemberCount())
	}
}

// recordVacancy records that the member m has lost its place because its node is gone. If m was owed the backlog, so is its successor. Only under
// ha-mode exactly is a successor certain to be added. Under other modes, a mirror that waits for sync_queue counts as the successor, since
// new hosts often join before the old ones leave.
func (s *State) recordVacancy(q *Queue, m Member) {
	if !m.AutoSync || m.Temporary || q.Type.ByMajority() || !s.refillsMirrors() {
		return
	}
	waits := func(o Member) bool { return o.Node != m.Node && q.WaitsForSyncQueue(o) }
	if i := slices.IndexFunc(q.Members, waits); i >= 0 && q.placementRule().Mode != placement.ModeExactly {
		q.Members[i].AutoSync = true
		return
	}
	q.PendingAutoSyncMirrors++
}

// reviewFilling decides which members of q, an unpublished clone, are owed the backlog. before are the members before placement has changed them.
func (s *State) reviewFilling(q *Queue, before []Member) {
	// Each member that has just become permanent takes one vacancy, and is then owed the backlog.
	for i, m := range q.Members {
		seated := func(o Member) bool { return o.Node == m.Node && !o.Temporary }
		if q.PendingAutoSyncMirrors > 0 && !m.Temporary && !slices.ContainsFunc(before, seated) {
			q.Members[i].AutoSync = true
			q.PendingAutoSyncMirrors--
		}
	}
	// Vacancies that the policy no longer asks for are dropped.
	if rule := q.placementRule(); rule.Mode == placement.ModeExactly {
		q.PendingAutoSyncMirrors = min(q.PendingAutoSyncMirrors, max(0, rule.Count-q.permanentMemberCount()))
	} else if !q.Mirrored() {
		q.PendingAutoSyncMirrors = 0
	}
	if !s.confirmsAlone(q) {
		return
	}
	// The master confirms on a single disk, so all permanent members and all empty places are owed the backlog.
	s.noteVacancies(q)
	for i, m := range q.Members {
		q.Members[i].AutoSync = m.AutoSync || !m.Temporary
	}
}

// confirmsAlone reports whether a queue that should confirm on two disks has no running node for the second.
func (s *State) confirmsAlone(q *Queue) bool {
	if !q.ConfirmsOnTwoDisks() || slices.ContainsFunc(q.Members, func(m Member) bool { return m.Node != q.Master && m.State != MemberAway }) {
		return false
	}
	_, free := s.FreeNode(q)
	return !free
}
