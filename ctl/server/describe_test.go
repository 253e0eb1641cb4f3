package server

import (
	"slices"
	"testing"

	"warren/dataplane/base/info"
	"warren/metadata/state"
)

func TestMembersOutsideTheRingAreDescribedAsReturning(t *testing.T) {
	q := &state.Queue{Master: "a", Status: state.QueueRunning, Members: []state.Member{
		{Node: "a", State: state.MemberUp}, {Node: "b", State: state.MemberJoining}, {Node: "c", State: state.MemberAway},
	}}
	if got := new(describer).queueInfo(q, info.Figures{}).Returning; !slices.Equal(got, []string{"b", "c"}) {
		t.Errorf("the returning members are %v, want b and c", got)
	}
	q.Status = state.QueueDown
	if got := new(describer).queueInfo(q, info.Figures{}).Returning; len(got) > 0 {
		t.Errorf("%v return to a queue that is down", got)
	}
}
