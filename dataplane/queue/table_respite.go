package queue

import "warren/metadata/base/clock"

// A release with a time leaves its client that long to come back and delete the row. Nobody can come back while the
// table does not serve, so after an interruption the rows that were held before it are not released for
// Settings.Respite.

// respiteLook is the interval, in milliseconds, at which a table checks that it still serves while a row is nearly due.
// An idle table would not notice an interruption.
const respiteLook = 500

// respite is what a table's master knows of the last interruption. The beginning of its term is one.
type respite struct {
	known   bool   // before is set
	serving bool   // the interruption is over
	before  uint64 // the first position after it began
	until   clock.Even
}

// NoteService tells a table, before each Flush, whether clients can use it: its master holds its leases, and the node
// is not paused.
func (p *Process) NoteService(usable bool) {
	t, ok := p.kind.(*table)
	if !ok || !p.active() {
		return
	}
	r := &t.respite
	serves := usable && p.delivers()
	if !r.known || (r.serving && !serves) {
		*r = respite{known: true, before: p.b.Stats().NextSeq}
	}
	if serves && !r.serving {
		r.serving, r.until = true, p.now.Add(p.set.Respite)
	}
}

// releaseTime returns when a row that is due for its release may leave. A row from before the last interruption waits
// until the table has served again for Settings.Respite.
func (t *table) releaseTime(of *row) clock.Even {
	switch r := t.respite; {
	case of.seq >= r.before:
		return of.due
	case r.serving:
		return r.until
	}
	return t.now.Add(t.set.Respite)
}

// nextLook returns when the table has to wake if its first row is due at due. Within the last Settings.Respite before
// that time, it wakes every respiteLook.
func (t *table) nextLook(due clock.Even) clock.Even {
	return min(due, max(due.Add(-t.set.Respite), t.now+respiteLook))
}
