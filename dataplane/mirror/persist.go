package mirror

import (
	"warren/dataplane/gm"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// persistQueue holds the ring messages whose effect on the local store is not yet known to be durable, in the order in which they were
// received. The ring's flow control bounds it. An LSN numbers a change of the store.
type persistQueue struct {
	entries []persistEntry
	needed  backingqueue.LSN // the change that must be durable for the newest entry
	urgent  backingqueue.LSN // the newest change for which a client may be waiting
	asked   backingqueue.LSN // the newest change for which Sync was called
	soon    backingqueue.LSN // the newest change for which SyncSoon was called
}

// durabilityNeed says whether, and how urgently, the local store must make an operation durable before the operation counts as persisted.
type durabilityNeed uint8

const (
	needNothing durabilityNeed = iota // it counts as persisted as soon as the operations before it do
	needSoon                          // it must be durable, but no client waits for that, as for a removal
	needNow
)

// needFor returns n if some is true, and needNothing otherwise.
func needFor(some bool, n durabilityNeed) durabilityNeed {
	if some {
		return n
	}
	return needNothing
}

// removalNeed returns how urgently a removal of persistent messages must be durable. A client waits for the removal of a purge or a move,
// and in a queue with ordered groups, a key's next message waits for any removal.
func (a *Assignment) removalNeed(reason queue.Reason) durabilityNeed {
	if a.OrdersGroups || reason == queue.ReasonPurged || reason == queue.ReasonTaken {
		return needNow
	}
	return needSoon
}

// durable returns n for a durable queue, and needNothing for a queue that does not survive a restart.
func (r *Replica) durable(n durabilityNeed) durabilityNeed { return needFor(r.cfg.Durable, n) }

// want notes that the store must be durable up to lsn.
func (p *persistQueue) want(lsn backingqueue.LSN, n durabilityNeed) {
	if n >= needSoon {
		p.needed = max(p.needed, lsn)
	}
	if n == needNow {
		p.urgent = max(p.urgent, lsn)
	}
}

// persistEntry says that the sender's messages up to number count as persisted here once the store is durable up to lsn.
type persistEntry struct {
	lsn    backingqueue.LSN
	sender gm.Member
	number uint64
}

// push adds the sender's message with this number, whose changes end at lsn. If none of its changes must be durable, it counts as persisted
// together with the messages before it.
func (p *persistQueue) push(sender gm.Member, number uint64, lsn backingqueue.LSN, n durabilityNeed) {
	p.want(lsn, n)
	if n := len(p.entries); n > 0 && p.entries[n-1].lsn == p.needed && p.entries[n-1].sender == sender {
		p.entries[n-1].number = number
		return
	}
	p.entries = append(p.entries, persistEntry{p.needed, sender, number})
}

// reset drops all entries when the copy leaves its ring.
func (p *persistQueue) reset() { p.entries = nil }

// replaced says that a new store took the old one's place, after the old one had made everything durable.
func (p *persistQueue) replaced() {
	for i := range p.entries {
		p.entries[i].lsn = 0
	}
	p.needed, p.urgent, p.asked, p.soon = 0, 0, 0, 0
}

// reportPersisted tells the ring which messages have become durable here, with one call for each run of one sender's entries.
func (r *Replica) reportPersisted() {
	p := &r.persist
	if len(p.entries) == 0 || r.ring == nil {
		return
	}
	durable := r.q.Durable()
	n := 0
	for n < len(p.entries) && p.entries[n].lsn <= durable {
		e := p.entries[n]
		n++
		if n < len(p.entries) && p.entries[n].sender == e.sender && p.entries[n].lsn <= durable {
			continue
		}
		r.ring.Persisted(e.sender, e.number)
	}
	if n == len(p.entries) {
		p.entries = p.entries[:0]
		return
	}
	p.entries = append(p.entries[:0], p.entries[n:]...)
}

// sync asks the store to sync the changes that the ring or a confirm waits for: at once if a client waits, and otherwise soon. It does not
// ask twice for the same changes.
func (r *Replica) sync() {
	p := &r.persist
	done := max(p.asked, r.q.Durable())
	switch {
	case p.urgent > done:
		r.q.Sync()
		p.asked = p.needed
	case p.needed > max(done, p.soon):
		r.q.SyncSoon()
		p.soon = p.needed
	}
}
