package queue

import "warren/metadata/base/clock"

// A table (table.go) can hold a message, such as an MQTT will, and release it for publishing at a set time. Until then its client may come
// back and delete the row. No client can come back while the table does not serve. So after an interruption, the rows from before it get a
// grace period, Settings.Respite, in which they are not released.

// respiteCheckMillis is the interval, in milliseconds, at which a table checks that it still serves while a row is nearly due.
// An idle table would not notice an interruption.
const respiteCheckMillis = 500

// respite records the last interruption of a table's service. The beginning of a master's term counts as an interruption.
type respite struct {
	known   bool       // before has been set
	serving bool       // the interruption is over
	before  uint64     // the first position that was assigned after the interruption began
	until   clock.Even // the end of the grace period, once serving is set
}

// NoteService tells a table, before each Flush, whether clients can use it: its master holds its leases, and the node
// is not paused.
func (p *Process) NoteService(usable bool) {
	t, ok := p.kind.(*table)
	if !ok || !p.active() {
		return
	}
	r := &t.respite
	serves := usable && p.mayDeliver()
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

// nextWake returns when the table has to wake if its first row is due at due. Within the last Settings.Respite before
// that time, it wakes every respiteCheckMillis.
func (t *table) nextWake(due clock.Even) clock.Even {
	return min(due, max(due.Add(-t.set.Respite), t.now+respiteCheckMillis))
}
