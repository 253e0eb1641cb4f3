package history

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"warren/metadata/policy"
	"warren/metadata/state"
)

// night collects events.
type night struct {
	events []Event
	index  uint64
}

func (n *night) at(seconds int64, changes ...[]state.Change) {
	n.index++
	n.events = append(n.events, EventsFromChanges(n.index, seconds*1000, slices.Concat(changes...))...)
}

func (n *night) tells(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for _, i := range slices.Backward(Incidents(Merge(1000, n.events))) {
		got = append(got, fmt.Sprintf("%d %s: %s", i.Time/1000, i.Severity, i.Text))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the incidents are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func becomes(node string, was, now state.NodeStatus) []state.Change {
	return []state.Change{{
		Kind:    state.NodeChanged,
		OldNode: &state.Node{Name: node, Incarnation: 1, Status: was}, Node: &state.Node{Name: node, Incarnation: 1, Status: now, Fenced: true},
	}}
}

func each(prefix string, queues int, change func(old, now *state.Queue)) (changes []state.Change) {
	for i := range queues {
		old := queueOf(fmt.Sprint(prefix, i), "a", up("a", true), up("b", true))
		now := *old
		change(old, &now)
		changes = append(changes, state.Change{Kind: state.QueueChanged, OldQueue: old, Queue: &now})
	}
	return changes
}

func moves(_, now *state.Queue)     { now.Master = "b" }
func goesDown(_, now *state.Queue)  { now.Status = state.QueueDown }
func comesBack(old, _ *state.Queue) { old.Status = state.QueueDown }
func isFilled(old, now *state.Queue) {
	old.Master, now.Master = "b", "b"
	old.Members = []state.Member{up("a", false), up("b", true)}
}

func TestACrashIsOneIncident(t *testing.T) {
	var n night
	n.at(1, each("new", 3, isFilled))
	n.at(100, becomes("a", state.NodeRunning, state.NodeDown), each("ha", 58, moves), each("alone", 11, goesDown))
	n.tells(t, "100 critical: a died. 58 queues moved, 11 went down, no loss is known. It is not back in service.")
	n.at(700, becomes("a", state.NodeDown, state.NodeRunning))
	n.at(701, each("alone", 11, comesBack))
	n.at(900, each("ha", 58, isFilled))
	n.at(1000, each("ha", 2, moves))
	n.tells(t, "100 critical: a died. 58 queues moved, 11 went down, 11 came back, no loss is known. It was back after 10 minutes.",
		"1000 note: 2 queues moved.")
	if first := Incidents(Merge(1000, n.events))[1]; len(first.Events) != 26 || first.Events[0].Kind != NodeDown {
		t.Errorf("its details are %+v", first.Events)
	}
}

func TestPlannedRestarts(t *testing.T) {
	var n night
	n.at(10, becomes("a", state.NodeRunning, state.NodeDraining))
	n.at(11, each("q", 3, moves))
	n.at(20, becomes("a", state.NodeDraining, state.NodeStopped))
	n.at(30, becomes("a", state.NodeStopped, state.NodeRunning))
	n.at(98, each("q", 1, moves)) // before the stop is recorded
	n.at(100, becomes("a", state.NodeRunning, state.NodeStopped))
	n.at(110, becomes("a", state.NodeStopped, state.NodeRunning))
	n.tells(t, "10 note: a was put into maintenance, then was stopped. 3 queues moved, nothing was lost. It was back after 20 seconds.",
		"100 note: a was stopped. 1 queue moved, nothing was lost. It was back after 10 seconds.")
}

func TestTheMovesOfADrainDoNotGoToALaterStop(t *testing.T) {
	var n night
	n.at(10, becomes("a", state.NodeRunning, state.NodeDraining))
	n.at(11, each("q", 3, moves))
	n.at(20, becomes("a", state.NodeDraining, state.NodeRunning))
	n.at(39, each("other", 1, moves))
	n.at(40, becomes("a", state.NodeRunning, state.NodeStopped))
	n.at(50, becomes("a", state.NodeStopped, state.NodeRunning))
	n.tells(t, "10 note: a was put into maintenance. 3 queues moved, nothing was lost. It was back after 10 seconds.",
		"40 note: a was stopped. 1 queue moved, nothing was lost. It was back after 10 seconds.")
}

func TestNothingWasLostIsSaidOnlyIfItHolds(t *testing.T) {
	died := becomes("a", state.NodeRunning, state.NodeDown)
	var lossy, deleted, elsewhere night
	lossy.at(1, died, each("q", 1, func(_, now *state.Queue) { now.Master, now.LastLossEpoch = "b", 2 }))
	lossy.tells(t, "1 critical: a died. 1 queue moved, 1 lost messages or may have. It is not back in service.")
	deleted.at(1, died, []state.Change{
		{Kind: state.QueueDeleted, OldQueue: queueOf("transient", "a")}, {Kind: state.QueueDeleted, OldQueue: &state.Queue{Exclusive: true}},
	})
	deleted.tells(t, "1 critical: a died. 2 queues were deleted with their messages. It is not back in service.")
	elsewhere.at(1, died)
	elsewhere.events = append(elsewhere.events, Event{Time: 5000, Kind: Loss, Node: "b", VHost: "/", Queue: "q", Text: "queue 'q' lost 3 messages"})
	elsewhere.tells(t, "1 critical: a died. It is not back in service.", "5 critical: Queue 'q' lost 3 messages.")
}

func TestConditions(t *testing.T) {
	n := night{events: []Event{
		{Time: 1000, Kind: Alarm, Node: "a", Subject: "memory", Reason: ConditionBegan, Text: "a is short of memory"},
		{Time: 2000, Kind: Bridge, Node: "a", VHost: "/", Subject: "s", Reason: ConditionBegan, Text: "shovel 's' fails"},
		{Time: 3000, Kind: Alarm, Node: "a", Subject: "memory", Reason: ConditionEnded},
		{Time: 4000, Kind: Alarm, Node: "a", Subject: "memory", Reason: ConditionBegan},
		{Time: 5000, Kind: Pause, Node: "b", Reason: ConditionBegan, Text: "b has no majority"},
		{Time: 6000, Kind: Alarm, Node: "a", Subject: "memory", Reason: ConditionEnded},
		{Time: 9000, Kind: Bridge, Node: "b", VHost: "/", Subject: "s", Reason: ConditionEnded},
	}}
	n.at(8, becomes("b", state.NodeStopped, state.NodeRunning))
	n.tells(t, "1 critical: a is short of memory. This happened 2 times. It ended after 5 seconds.",
		"2 warning: Shovel 's' fails. It ended after 7 seconds.", "5 critical: b has no majority. It ended after 3 seconds.", "8 note: b started.")
}

func TestACrashOfAllNodesIsOneIncident(t *testing.T) {
	var n night
	n.at(100, becomes("a", state.NodeRunning, state.NodeDown), becomes("b", state.NodeRunning, state.NodeDown), each("q", 3, goesDown))
	n.at(101, becomes("b", state.NodeDown, state.NodeRunning))
	n.tells(t, "100 critical: a and b died. 3 queues went down, no loss is known. a is not back in service.")
	n.at(102, becomes("a", state.NodeDown, state.NodeRunning), each("q", 3, comesBack))
	n.tells(t, "100 critical: a and b died. 3 queues went down, 3 came back, no loss is known. "+
		"This was recorded only when the cluster ran again, and the gap in the charts shows when it began.")
}

func TestTheLengthOfAnAbsenceIsNotMadeUp(t *testing.T) {
	n := night{events: []Event{
		{Time: 10_000, Kind: Pause, Node: "b", Reason: ConditionBegan, Text: "b paused"}, {Time: 61_000, Kind: Pause, Node: "b", Reason: ConditionEnded},
	}}
	n.at(60, becomes("a", state.NodeRunning, state.NodeDown))
	n.at(61, becomes("a", state.NodeDown, state.NodeRunning))
	n.tells(t, "10 critical: b paused. It ended after 51 seconds.",
		"60 critical: a died. Nothing was lost. This was recorded only when the cluster ran again, and the gap in the charts shows when it began.")
}

func TestACountedLossGoesWithItsCause(t *testing.T) {
	var n night
	n.at(1, becomes("b", state.NodeStopped, state.NodeRunning))
	n.at(300, becomes("a", state.NodeRunning, state.NodeDown), each("q", 1, moves))
	n.events = append(n.events, Event{Time: 301_000, Kind: Loss, Node: "b", VHost: "/", Queue: "q0", Text: "queue 'q0' lost 3 messages"})
	n.tells(t, "1 note: b started.", "300 critical: a died. 1 queue moved, 1 lost messages or may have. It is not back in service.")
}

func TestTheOnlyNodeRecordsItsOwnDeath(t *testing.T) {
	var n night
	n.at(60, becomes("a", state.NodeRunning, state.NodeDown))
	n.at(61, becomes("a", state.NodeDown, state.NodeRunning))
	n.tells(t, "60 critical: a died. Nothing was lost. This was recorded only when the cluster ran again, and the gap in the charts shows when it began.")
}

func TestARecoveryIsToldOfTheRightNodes(t *testing.T) {
	var n night
	n.at(60, becomes("a", state.NodeRunning, state.NodeDown), becomes("b", state.NodeRunning, state.NodeDown), each("q", 1, goesDown))
	n.at(60, []state.Change{{Kind: state.NodeForgotten, OldNode: &state.Node{Name: "b"}}})
	n.tells(t, "60 critical: a and b died, then b was removed from the cluster. 1 queue went down, what only the removed nodes had is lost. "+
		"a is not back in service.")
}

func TestLaterTroubleLeavesEarlierIncidentsAsTheyWere(t *testing.T) {
	n := night{events: []Event{
		{Time: 10_000, Kind: Pause, Node: "c", Reason: ConditionBegan, Text: "c paused"}, {Time: 20_000, Kind: Pause, Node: "c", Reason: ConditionEnded},
		{Time: 400_000, Kind: Pause, Node: "c", Reason: ConditionBegan, Text: "c paused"}, {Time: 410_000, Kind: Pause, Node: "c", Reason: ConditionEnded},
	}}
	n.at(100, becomes("b", state.NodeRunning, state.NodeDown))
	n.at(110, becomes("b", state.NodeDown, state.NodeRunning))
	n.at(300, becomes("a", state.NodeRunning, state.NodeDown), each("q", 1, func(_, now *state.Queue) { now.Master, now.LastLossEpoch = "b", 2 }))
	n.tells(t, "10 critical: c paused. It ended after 10 seconds.", "100 critical: b died. Nothing was lost. It was back after 10 seconds.",
		"300 critical: a died. 1 queue moved, 1 lost messages or may have. It is not back in service.", "400 critical: c paused. It ended after 10 seconds.")
}

func TestPolicyIsCreditedOnlyWithItsOwnMoves(t *testing.T) {
	onB, err := policy.Parse(`{"ha-mode":"nodes","ha-params":["b"]}`, false)
	if err != nil {
		t.Fatal(err)
	}
	vhost := queueOf("q", "a").Vhost
	changed := []state.Change{{Kind: state.PoliciesChanged, Vhost: vhost}}
	stays := func(_, _ *state.Queue) {}
	said := "note: The policies of virtual host '" + vhost + "' changed; "
	var n night
	n.at(1000, changed)
	n.at(1010, each("q", 20, moves))
	n.at(2000, changed, each("q", 20, stays))
	n.at(2010, each("q", 20, moves))
	n.at(3000, changed, each("q", 30, stays))
	n.at(3010, each("q", 30, func(old, now *state.Queue) { old.Effective, now.Master = onB, "b" }))
	n.tells(t, "1000 "+said+"0 queues are concerned.", "1010 note: 20 queues moved.",
		"2000 "+said+"20 queues are concerned.", "2010 note: 20 queues moved.",
		"3000 "+said+"30 queues are concerned. 30 queues moved.")
}

func TestAStopThatNoMajorityRecordedIsNoDeath(t *testing.T) {
	restarts := becomes("a", state.NodeRunning, state.NodeRunning)
	restarts[0].Node.Incarnation++
	for name, later := range map[string][][]state.Change{
		"declared dead":      {becomes("a", state.NodeRunning, state.NodeDown), becomes("a", state.NodeDown, state.NodeRunning)},
		"recorded after all": {becomes("a", state.NodeRunning, state.NodeStopped), becomes("a", state.NodeStopped, state.NodeRunning)},
		"back first":         {nil, restarts},
	} {
		t.Run(name, func(t *testing.T) {
			n := night{events: []Event{UnrecordedStop("a", 100_000)}}
			n.at(129, later[0])
			n.at(130, later[1])
			n.at(200, becomes("a", state.NodeRunning, state.NodeDown))
			n.tells(t, "100 note: a was stopped. Nothing was lost. It was back after 30 seconds.",
				"200 critical: a died. Nothing was lost. It is not back in service.")
		})
	}
}

func TestEachDeletionAndUndeletionIsAnIncident(t *testing.T) {
	var n night
	deletion := []state.Change{{Kind: state.VhostDeleted, Vhost: "shop"}}
	n.at(1, deletion)
	n.at(2, []state.Change{{Kind: state.VhostCreated, Vhost: "shop", Tombstone: &state.Tombstone{}}, {Kind: state.PoliciesChanged, Vhost: "shop"}})
	n.events = append(n.events, Event{Time: 3000, Kind: Change, VHost: "shop", Node: "a", Text: "virtual host 'shop' was undeleted"},
		Event{Time: 4000, Kind: Change, VHost: "shop", Queue: "q", Node: "a", Text: "queue 'q' was altered"})
	n.at(5, deletion)
	n.tells(t, "1 note: Virtual host 'shop' was deleted.", "3 note: Virtual host 'shop' was undeleted.", "4 note: Queue 'q' was altered.",
		"5 note: Virtual host 'shop' was deleted.")
}
