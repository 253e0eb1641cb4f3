package door

import "sort"

// UnsettledDelivery is a delivery that waits for its acknowledgement.
type UnsettledDelivery struct {
	Tag     uint64
	Token   Token
	settled bool
}

// Deliveries holds a channel's unacknowledged deliveries, in the order of their tags. A settled entry stays as a hole until holes are the
// majority, so memory is proportional to the unsettled deliveries. The owner does the locking.
type Deliveries struct {
	entries []UnsettledDelivery
	holes   int
	// settledBefore is an index before which all entries are holes, so that an acknowledgement with multiple need not visit them again.
	settledBefore int
	last          uint64 // the highest tag
	marks         []mark // by ascending time and tag; see overdue.go
}

// Add records a delivery, whose tag must be higher than all earlier ones.
func (u *Deliveries) Add(tag uint64, t Token) {
	u.entries = append(u.entries, UnsettledDelivery{Tag: tag, Token: t})
	u.last = tag
}

// Len returns the number of deliveries that are not settled.
func (u *Deliveries) Len() int { return len(u.entries) - u.holes }

// Has reports whether the delivery with the tag is not settled yet.
func (u *Deliveries) Has(tag uint64) bool { return u.find(tag) >= 0 }

// find returns the index of the unsettled entry with the tag, or -1.
func (u *Deliveries) find(tag uint64) int {
	i := sort.Search(len(u.entries), func(i int) bool { return u.entries[i].Tag >= tag })
	if i == len(u.entries) || u.entries[i].Tag != tag || u.entries[i].settled {
		return -1
	}
	return i
}

// Take removes the entry with the tag, or with multiple all entries up to it (tag 0: all), and appends them to out. It
// reports false, and removes nothing, if no entry has the tag (RabbitMQ: "unknown delivery tag").
func (u *Deliveries) Take(tag uint64, multiple bool, out []UnsettledDelivery) ([]UnsettledDelivery, bool) {
	last := len(u.entries) - 1
	if tag != 0 || !multiple {
		last = u.find(tag)
		if last < 0 {
			return out, false
		}
	}
	first := last
	if multiple {
		first, u.settledBefore = u.settledBefore, last+1
	}
	for i := first; i <= last; i++ {
		if e := &u.entries[i]; !e.settled {
			out = append(out, *e)
			e.settled, e.Token = true, Token{}
			u.holes++
		}
	}
	u.compact()
	return out, true
}

// PutBack makes entries that Take has removed unsettled again, for tx.rollback. It takes over the memory of es.
func (u *Deliveries) PutBack(es []UnsettledDelivery) {
	for _, e := range u.entries {
		if !e.settled {
			es = append(es, e)
		}
	}
	sort.Slice(es, func(i, j int) bool { return es[i].Tag < es[j].Tag })
	u.setEntries(es)
}

// compact removes the holes if all entries are holes, or if there are at least 32 and they make up half of the entries.
func (u *Deliveries) compact() {
	if u.holes == len(u.entries) {
		u.setEntries(u.entries[:0])
		return
	}
	if u.holes < 32 || u.holes*2 < len(u.entries) {
		return
	}
	kept := u.entries[:0]
	for _, e := range u.entries {
		if !e.settled {
			kept = append(kept, e)
		}
	}
	clear(u.entries[len(kept):])
	u.setEntries(kept)
}

// setEntries replaces the entries with a list that has no holes.
func (u *Deliveries) setEntries(entries []UnsettledDelivery) {
	u.entries, u.holes, u.settledBefore = entries, 0, 0
}
