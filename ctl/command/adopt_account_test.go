package command

import (
	"context"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

func TestWhatIsDroppedFailsAMove(t *testing.T) {
	account := admin.NodeAdoption{
		Queues: []info.QueueMoveCounts{{Queue: "q", Found: 9, Moved: 1, Problem: "dropped"}}, Risks: map[string]string{"q": "limits"},
	}
	for _, back := range []bool{false, true} {
		if got := accountFaults(account, admin.AdoptionChange{Back: back, Accept: []string{"streams"}}); len(got) != 1 {
			t.Errorf("back %v: %q", back, got)
		}
		if got := accountFaults(account, admin.AdoptionChange{Back: back, Accept: []string{"limits"}}); len(got) != 0 {
			t.Errorf("back %v, accepted: %q", back, got)
		}
	}
}

// Messages in a queue that does not move fail a switch, unless the operator has given them up by the name of their risk.
func TestWhatStaysFailsASwitch(t *testing.T) {
	account := admin.NodeAdoption{
		Queues: []info.QueueMoveCounts{{Queue: "reply", Found: 1, Left: 1, Stays: true}}, Risks: map[string]string{"reply": "temporary-queues"},
	}
	for _, c := range []struct {
		change admin.AdoptionChange
		faults int
	}{
		{admin.AdoptionChange{}, 1}, {admin.AdoptionChange{Accept: []string{"links"}}, 1},
		{admin.AdoptionChange{Accept: []string{"temporary-queues"}}, 0}, {admin.AdoptionChange{Back: true}, 1},
		{admin.AdoptionChange{Back: true, Accept: []string{"temporary-queues"}}, 0},
	} {
		if got := accountFaults(account, c.change); len(got) != c.faults {
			t.Errorf("%+v: %q", c.change, got)
		}
	}
}

// No risk gives delayed messages up, in either direction.
func TestDelayedMessagesFailAMove(t *testing.T) {
	account := admin.NodeAdoption{Queues: []info.QueueMoveCounts{{Queue: "amq.delayed.x", Found: 5, Left: 5, Stays: true}}}
	for _, back := range []bool{false, true} {
		change := admin.AdoptionChange{Back: back, Accept: []string{"exchange-types", "delayed"}}
		if got := accountFaults(account, change); len(got) != 1 {
			t.Errorf("back %v: %q", back, got)
		}
	}
}

func TestLossWithTwoRisksNeedsBoth(t *testing.T) {
	account := admin.NodeAdoption{
		Queues: []info.QueueMoveCounts{{Queue: "q", Problem: "dropped"}}, Risks: map[string]string{"q": "limits,delivery-limit"},
	}
	for accept, want := range map[string]int{"limits": 1, "delivery-limit": 1, "delivery-limit,limits": 0} {
		if faults := accountFaults(account, admin.AdoptionChange{Accept: strings.Split(accept, ",")}); len(faults) != want {
			t.Errorf("--accept %s leaves the faults %q", accept, faults)
		}
	}
}

// reversedNode has completed the way back.
type reversedNode struct{ admin.Node }

func (reversedNode) Close() error { return nil }

func TestAccountOfTheWayBackDoesNotPassForThatOfTheSwitch(t *testing.T) {
	node := reversedNode{admin.NewHandlers(nil, []admin.Handler{
		admin.HandleQuery(admin.AdoptionAccount, func(context.Context, admin.AdoptionQuery) (admin.NodeAdoption, error) {
			return admin.NodeAdoption{Complete: true}, nil
		}),
		admin.HandleList(admin.ListAdoptions, func(context.Context, admin.AdoptionQuery) ([]info.Adoption, error) {
			return []info.Adoption{{VHost: "/", Home: info.HomeOld, Phase: "settled"}}, nil
		}),
	})}
	err := reportMoveAccount(t.Context(), new(call), node, admin.AdoptionChange{VHost: "/"})
	if err == nil || !strings.Contains(err.Error(), "moved it again") {
		t.Errorf("the switch ends with %v", err)
	}
}
