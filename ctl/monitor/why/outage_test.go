package why

import (
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/metadata/state"
)

func TestOutagesInWords(t *testing.T) {
	a, b := []string{"a"}, []string{"b"}
	for _, tc := range []struct {
		outage       *admin.Outage
		want, action string
	}{
		{&admin.Outage{Kind: "resumes", From: []string{"a", "b"}}, "within seconds, from the copy on a or b. No command is needed.\n", ""},
		{&admin.Outage{Kind: "resumes", From: a, TooFewCopies: true}, "confirms no publishes until", ""},
		{&admin.Outage{Kind: "resumes_after_wait", From: b, Awaited: a}, "the copy on b after warren.recovery_wait, or sooner if a returns", ""},
		{&admin.Outage{Kind: "falls_back", From: b, Awaited: a}, "about to continue with a loss", ""},
		{&admin.Outage{Kind: "awaits_complete_copy", From: b, Awaited: a}, "waits for a, because no running node is known", Promote},
		{&admin.Outage{Kind: "awaits_complete_copy", Awaited: a, TooFewCopies: true}, "has a copy to promote instead.\n", Examine},
		{&admin.Outage{Kind: "awaits_any_copy", From: b, Awaited: a}, "waits for a, whose copy may be incomplete", Promote},
		{&admin.Outage{Kind: "awaits_operator", From: b}, "waits for an operator", Promote},
		{&admin.Outage{Kind: "awaits_operator", From: b, Awaited: a}, "First start a,", Promote},
		{&admin.Outage{Kind: admin.OutageUnknown}, "cannot tell what it waits for", Examine},
		{&admin.Outage{Kind: "of a later release", From: b}, "this tool is too old", Examine},
		{nil, "too old to say what it waits for", Examine},
	} {
		all := Explain(admin.ObjectName{VHost: "/", Name: "q"}, admin.RingInfo{Status: "down", Master: "a", Outage: tc.outage})
		last, action := all[len(all)-1], ""
		if last.Cure != nil {
			action = last.Cure.Action
		}
		if !strings.Contains(last.Text+"\n", tc.want) || action != tc.action || last.Kind != Bad {
			t.Errorf("%+v: %q with the action %q, want %q with %q", tc.outage, last.Text, action, tc.want, tc.action)
		}
	}
}

func TestOutageIsJudgedByWhatTheNodeKnows(t *testing.T) {
	q := &state.Queue{
		Status: state.QueueDown, Master: "a", LastSynchronised: []state.NodeIncarnation{{Node: "a"}},
		Members: []state.Member{{Node: "a", State: state.MemberJoining, JoinIndex: 1}},
	}
	for _, tc := range []struct {
		known admin.ClusterVisibility
		want  string
	}{
		{admin.ClusterVisibility{Unreachable: []admin.UnreachableNode{{Node: "a"}}}, "awaits_complete_copy"},
		{admin.ClusterVisibility{Stale: true}, admin.OutageUnknown},
		{admin.ClusterVisibility{}, "resumes"}, // last, to show that the record was not changed
	} {
		if got := OutageOf(q, tc.known).Kind; got != tc.want {
			t.Errorf("with %+v the outage is %s, want %s", tc.known, got, tc.want)
		}
	}
	if o := OutageOf(&state.Queue{Status: state.QueueRunning}, admin.ClusterVisibility{Stale: true}); o != nil {
		t.Errorf("a queue that runs has the outage %+v", o)
	}
}
