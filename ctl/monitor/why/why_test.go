package why

import (
	"slices"
	"strings"
	"testing"

	"warren/ctl/admin"
)

func ringOfThree() admin.RingInfo {
	return admin.RingInfo{
		Policy: "ha", Mode: "exactly", Count: 3, Status: "running", Master: "a@h", Epoch: 2, View: 40,
		Members: []admin.RingMember{
			{Node: "a@h", NodeStatus: "running", State: "up", Synchronised: true, Age: 3, Answered: true, Received: 100, Persisted: 100},
			{Node: "b@h", NodeStatus: "running", State: "up", Age: 9, Answered: true, Received: 90, Persisted: 80, Missing: 7,
				Window: 1 << 20, WindowLimit: 4 << 20},
			{Node: "c@h", NodeStatus: "down", State: "away"},
		},
		OnFailure: admin.Successor{Node: "b@h", Loss: true},
	}
}

func lost(messages uint64, more bool) admin.RingInfo {
	r := ringOfThree()
	r.LossEpoch, r.LossKnown, r.Lost, r.LostMore = 2, true, messages, more
	return r
}

func lostByDisk(messages uint64, positions string) admin.RingInfo {
	r := lost(messages, positions == "")
	r.LossEpoch, r.LostPositions = 0, positions
	return r
}

func textOf(all []Reason) string {
	var b strings.Builder
	for _, r := range all {
		b.WriteString(r.Text + "\n")
	}
	return b.String()
}

func TestExplain(t *testing.T) {
	r := ringOfThree()
	down := r
	down.Status, down.Outage = "down", &admin.Outage{Kind: "awaits_complete_copy", From: []string{"b@h"}, Awaited: []string{"a@h"}}
	few := admin.RingInfo{
		Policy: "ha", Mode: "exactly", Count: 3, Status: "running", Master: "a@h",
		Members: []admin.RingMember{{Node: "a@h", NodeStatus: "running", State: "up", Synchronised: true}},
	}
	plain := admin.RingInfo{Status: "running", Master: "a@h"}
	back := ringOfThree()
	back.Members[1].Missing = 0
	byHand := ringOfThree()
	byHand.ManualSync = true
	for _, tc := range []struct {
		r    admin.RingInfo
		want []string
	}{
		{r, []string{
			"Queue 'orders' has 3 copies, the master included: policy 'ha' sets ha-mode to exactly.", "a@h is the master",
			"b@h is a mirror that is not synchronised: it lacks 7 messages from before it joined", "c@h has a place, but is away: the node is down",
			"If a@h fails: b@h, the oldest mirror, is promoted though it is not synchronised",
			"If a@h is stopped by an operator: nobody is promoted",
		}},
		{byHand, []string{"from before it joined; they are copied when someone asks for it, because ha-sync-mode is manual\n"}},
		{back, []string{"b@h is a mirror that is being compared with the master\n"}},
		{down, []string{"it comes back with what it has\n", "The queue is down, and waits for a@h, because"}},
		{few, []string{"has 3 copies, the master included", "Only 1 of them has a node to be on.", "If a@h fails: nobody is promoted"}},
		{plain, []string{"Queue 'orders' is not mirrored: no policy applies to it."}},
		{lost(7, false), []string{"7 messages were lost when a mirror was promoted that was not synchronised (last at the beginning of epoch 2)."}},
		{lost(7, true), []string{"At least 7 messages were lost when"}},
		{lost(0, true), []string{"Messages may have been lost when", "their number is unknown"}},
		{lostByDisk(2, "13, 20"), []string{"2 messages were lost because a disk could not read them any more. They stood at positions 13, 20."}},
		{lostByDisk(0, ""), []string{"Messages may have been lost: a file was damaged"}},
		{lost(0, false), []string{"No message is known to have been lost when"}},
	} {
		got := textOf(Explain(admin.ObjectName{VHost: "/", Name: "orders"}, tc.r))
		for _, part := range tc.want {
			if !strings.Contains(got, part) {
				t.Errorf("%q is not in\n%s", part, got)
			}
		}
	}
}

func TestCures(t *testing.T) {
	down := ringOfThree()
	down.Status, down.Outage = "down", &admin.Outage{Kind: "awaits_operator", From: []string{"b@h"}}
	for _, tc := range []struct {
		queue admin.ObjectName
		r     admin.RingInfo
		want  []Remedy
	}{
		{admin.ObjectName{VHost: "/", Name: "orders"}, ringOfThree(), []Remedy{{Synchronise, "rabbitmqctl sync_queue orders"}}},
		{admin.ObjectName{VHost: "my shop", Name: "it's"}, ringOfThree(), []Remedy{{Synchronise, `rabbitmqctl sync_queue -p 'my shop' 'it'\''s'`}}},
		{admin.ObjectName{VHost: "/", Name: "orders"}, down, []Remedy{{Promote, "rabbitmqctl promote orders"}}},
		{admin.ObjectName{VHost: "/", Name: "a.b"}, admin.RingInfo{Status: "running", Master: "a@h"}, []Remedy{{Mirror,
			`rabbitmqctl set_policy mirror-a.b '^a\.b$' '{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}' --apply-to queues`}}},
	} {
		var got []Remedy
		for _, r := range Explain(tc.queue, tc.r) {
			if r.Cure != nil {
				got = append(got, *r.Cure)
			}
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %v, want %v", tc.queue.Name, got, tc.want)
		}
	}
}

func TestNoPolicyIsBlamedForAMirrorThatIsAway(t *testing.T) {
	reasons := Explain(admin.ObjectName{VHost: "/", Name: "orders"}, admin.RingInfo{
		Status: "running", Master: "a@h", Mode: "exactly", Count: 2,
		Members: []admin.RingMember{{Node: "a@h", State: "up", Synchronised: true}, {Node: "b@h", State: "away", NodeStatus: "stopped"}},
	})
	for i, want := range map[int]string{2: "takes its place", 3: "no mirror is running", 4: "no mirror is running"} {
		if !strings.Contains(reasons[i].Text, want) {
			t.Errorf("no %q in %q", want, reasons[i].Text)
		}
	}
}

func TestCopiesByArgumentNameNoPolicy(t *testing.T) {
	without, beside := ringOfThree(), ringOfThree()
	without.Policy, beside.OwnMode = "", true
	for _, r := range []admin.RingInfo{without, beside} {
		if text := Explain(admin.ObjectName{VHost: "/", Name: "q"}, r)[0].Text; !strings.Contains(text, "the argument x-warren-copies") {
			t.Error(text)
		}
	}
}

func TestExclusiveQueueNeedsNoMirror(t *testing.T) {
	ring := admin.RingInfo{
		Exclusive: true, Policy: "ha", Mode: "exactly", Count: 2, Status: "running", Master: "a",
		Members: []admin.RingMember{{Node: "a", State: "up", Synchronised: true}},
	}
	for _, reason := range Explain(admin.ObjectName{VHost: "/", Name: "replies"}, ring) {
		if reason.Kind != OK {
			t.Errorf("%s: %s", reason.Kind, reason.Text)
		}
	}
}

func TestWaitingSynchronisationIsExplained(t *testing.T) {
	ring := ringOfThree()
	ring.SyncWaitsFor = "room on the disk of c@h"
	said := false
	for _, reason := range Explain(admin.ObjectName{VHost: "/", Name: "orders"}, ring) {
		said = said || reason.Text == "The synchronisation waits for room on the disk of c@h"
		if reason.Cure != nil {
			t.Errorf("%q is advised although the synchronisation has been started", reason.Cure.Command)
		}
	}
	if !said {
		t.Error("the wait is not mentioned")
	}
}
