package why

import (
	"slices"
	"strings"
	"testing"

	"warren/ctl/admin"
)

func TestHoldersAndStandInsAreExplained(t *testing.T) {
	for _, tc := range []struct {
		change         func(*admin.RingInfo)
		want, unwanted string
	}{
		{func(r *admin.RingInfo) { r.Members[2].Holder = true }, "Start c@h: the messages that are on disk there then return by themselves.", "were lost"},
		{func(r *admin.RingInfo) { r.Members[1].Holder = true }, "The master is fetching those that are on b@h.", "were lost"},
		{func(r *admin.RingInfo) { r.Members[2].Holder, r.Lost = true, 0 }, "it is a holder", "Start c@h"},
		{func(r *admin.RingInfo) { r.Members[1].Temporary = true }, "b@h is a temporary stand-in", "b@h is a mirror"},
		{func(r *admin.RingInfo) { r.Members[1].AutoSync, r.ManualSync = true, true }, "copies them without being asked", "someone asks"},
		{func(r *admin.RingInfo) { r.Members[1].AutoSync, r.Members[1].Cancelled = true, true }, "was cancelled, and sync_queue", "without being asked"},
		{func(r *admin.RingInfo) { r.OnFailure.Returns = true }, "are missing until a complete copy is back", "lacks are lost"},
		{func(r *admin.RingInfo) { r.Members, r.FreeNode = r.Members[:1], "d@h" }, "d@h takes a temporary stand-in", "one disk"},
		{func(r *admin.RingInfo) { r.LateMessages, r.PendingGiveBack = 7, "they return from b@h" }, "possibly confirmed; they return from b@h.", "salvage"},
	} {
		r := lost(7, false)
		tc.change(&r)
		if text := textOf(Explain(admin.ObjectName{VHost: "/", Name: "q"}, r)); !strings.Contains(text, tc.want) || strings.Contains(text, tc.unwanted) {
			t.Errorf("want %q, and not %q, in:\n%s", tc.want, tc.unwanted, text)
		}
	}
}

func TestStandInHasNoCure(t *testing.T) {
	r := ringOfThree()
	r.Members[1].Temporary = true
	if all := Explain(admin.ObjectName{VHost: "/", Name: "q"}, r); slices.ContainsFunc(all, func(r Reason) bool { return r.Cure != nil }) {
		t.Errorf("a cure is offered: %+v", all)
	}
}
