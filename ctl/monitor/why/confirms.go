package why

import (
	"fmt"

	"warren/ctl/admin"
)

// majorityReasons says how many members a quorum queue or stream needs for a confirm, and warns if it has fewer members than it should.
func majorityReasons(queue admin.ObjectName, r admin.RingInfo) []Reason {
	kind := map[string]string{"quorum": "a quorum queue", "stream": "a stream"}[r.Type]
	all := []Reason{{Kind: OK, Text: fmt.Sprintf("Queue '%s' is %s: a confirm needs %d of %d members.", queue.Name, kind, r.MinCopies, r.Voters)}}
	if n := len(r.Members); r.Status == "running" && n < r.Count {
		all = append(all, Reason{Kind: Warn, Text: fmt.Sprintf("It is to have %d members, and has nodes for %d.", r.Count, n)})
	}
	return all
}

// confirms says on how many copies a replicated queue confirms now, or why it does not confirm. It returns nothing if the queue is as safe
// as an operator would expect.
func confirms(r admin.RingInfo) []Reason {
	if r.Mode == "" || r.Status != "running" {
		return nil
	}
	inRing, synchronised := 0, 0
	for _, m := range r.Members {
		if m.State == "up" {
			inRing++
		}
		if m.Synchronised {
			synchronised++
		}
	}
	// Voters is not 0 for a queue that confirms by majority: a quorum queue or a stream. MinCopies is how many synchronised copies a
	// confirm needs, and FreeNode the node that would take a temporary stand-in.
	switch {
	case synchronised < r.MinCopies && r.Voters > 0:
		return []Reason{{Kind: Bad, Text: fmt.Sprintf("Publishers wait: a confirm needs %d synchronised members, and the queue has %d. "+
			"They go on by themselves when a majority is back.", r.MinCopies, synchronised)}}
	case synchronised < r.MinCopies:
		return []Reason{{Kind: Bad, Text: fmt.Sprintf("Publishes are refused: ha-min-in-sync demands %d synchronised copies, and the queue has %d.",
			r.MinCopies, synchronised)}}
	case inRing == 1 && r.FreeNode != "":
		return []Reason{{Kind: OK, Text: fmt.Sprintf("The next persistent message gets a second disk before its confirm: %s takes a temporary stand-in.",
			r.FreeNode)}}
	case inRing == 1 && r.Voters == 0 && (len(r.Members) > 1 || r.Count > 1):
		return []Reason{{Kind: Warn, Text: fmt.Sprintf("A confirm rests on one disk, that of %s, until a mirror joins. To refuse publishes instead, set ha-min-in-sync to 2 in %s.",
			r.Master, policyPhrase(r, "a policy", "policy '%s'"))}}
	}
	return nil
}
