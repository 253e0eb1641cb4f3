package mastership

import (
	"slices"

	"warren/metadata/state"
)

// Returning are the nodes of the mirrors that were synchronised when they were taken out of a queue's view, and are not again yet. The
// cluster took their place, so it synchronises them when they are back, also under ha-sync-mode manual. Every copy keeps the list, since
// any may be master by then.
type Returning []string

// Note takes a change of the queue's record. It adds the synchronised mirrors that the change has taken out of the view, and drops
// those that are synchronised again or are no members any more.
func (r *Returning) Note(was, now *state.Queue) {
	for _, m := range was.Members {
		if m.Synchronised && m.Node != was.Master && TakenOut(now, m) {
			*r = append(*r, m.Node)
		}
	}
	*r = slices.DeleteFunc(*r, func(node string) bool {
		m, ok := now.Member(node)
		return !ok || m.Synchronised
	})
}
