package state

// FillsUnasked reports whether the master copies the queue's backlog to a member without an operator's request.
func (q *Queue) FillsUnasked(m Member) bool {
	return m.Holder || !m.Temporary && (m.Filled || q.Effective.HA().SyncMode == "automatic")
}

// WaitsForSyncQueue reports whether a member stays unsynchronised until an operator runs sync_queue. A temporary stand-in does not wait, since it
// needs no backlog.
func (q *Queue) WaitsForSyncQueue(m Member) bool {
	return !m.Synchronised && !m.Temporary && !q.FillsUnasked(m)
}

// StandsInTemporarily reports whether the member only gives new messages a second disk while another member is missing. A readmitted holder is
// temporary too, but is synchronised before it leaves.
func (m Member) StandsInTemporarily() bool { return m.Temporary && !m.Holder }
