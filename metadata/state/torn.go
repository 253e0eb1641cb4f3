package state

import "slices"

// A copy is torn if it was synchronised, and its disk has lost messages whose positions it knows. While its queue is down, a torn copy does
// not vouch for the queue (is not in LastSynchronised), because a complete copy may still return. If none does, the queue continues from
// the torn copy, and the other copies are asked for the missing messages.

// noteTorn updates q.Torn when a copy stops vouching for a queue that is down. The copy is torn if it has vouched, and its report has
// UnlessLast, which says that the copy could continue without its lost messages if no better copy is left. The same report may come twice,
// because a copy repeats the report until it has seen it applied.
func (q *Queue) noteTorn(report *MirrorUnsynchronised) {
	vouched := hasPlace(q.LastSynchronised, report.Node) || slices.Contains(q.Torn, report.Node)
	q.Torn = slices.DeleteFunc(slices.Clone(q.Torn), func(node string) bool { return node == report.Node })
	if report.UnlessLast && vouched {
		q.Torn = append(q.Torn, report.Node)
	}
}

// promoteTornToVoucher makes one torn copy vouch for a queue that is down when no other member does. It prefers a copy whose node is up. It also drops the
// torn copies that are no members any more.
func (q *Queue) promoteTornToVoucher() {
	if len(q.Torn) == 0 {
		return
	}
	q.Torn = slices.DeleteFunc(slices.Clone(q.Torn), func(node string) bool { return q.member(node) == nil })
	if q.Status != QueueDown || len(q.LastSynchronised) > 0 || len(q.Torn) == 0 {
		return
	}
	i := max(0, slices.IndexFunc(q.Torn, func(node string) bool { return q.member(node).State != MemberAway }))
	m := q.member(q.Torn[i])
	q.LastSynchronised = []NodeIncarnation{{m.Node, m.Incarnation}}
	q.Torn = slices.Delete(q.Torn, i, i+1)
}
