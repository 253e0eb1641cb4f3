package history

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"warren/metadata/state"
)

func queueOf(name, master string, members ...state.Member) *state.Queue {
	return &state.Queue{Vhost: "/", Name: name, Status: state.QueueRunning, Master: master, Members: members}
}

func up(node string, synchronised bool) state.Member {
	return state.Member{Node: node, State: state.MemberUp, Synchronised: synchronised}
}

func kindsOf(events []Event) (kinds []Kind) {
	for _, e := range events {
		kinds = append(kinds, e.Kind)
	}
	return kinds
}

func TestChanges(t *testing.T) {
	before := queueOf("q", "a", up("a", true), up("b", true), up("c", false))
	lossy := queueOf("q", "c", up("c", true))
	lossy.LastLossEpoch = 4
	down := queueOf("q", "a", state.Member{Node: "a", State: state.MemberAway})
	down.Status = state.QueueDown
	for _, c := range []struct {
		old, now *state.Queue
		want     []Kind
	}{
		{before, queueOf("q", "b", up("b", true), state.Member{Node: "a", State: state.MemberAway}, up("c", false)), []Kind{Promotion}},
		{before, lossy, []Kind{Promotion, Loss, MirrorDropped, MirrorDropped}},
		{queueOf("q", "a", up("a", true)), down, []Kind{QueueDown}},
		{down, queueOf("q", "a", up("a", true)), []Kind{QueueUp}},
		{before, queueOf("q", "a", up("a", true), up("b", true), up("c", true)), []Kind{MirrorSynchronised}},
		{before, queueOf("q", "a", up("a", true), up("b", true), state.Member{Node: "c", State: state.MemberJoining}), []Kind{MirrorDropped}},
		{before, queueOf("q", "a", up("a", true), up("b", true), up("c", false), up("d", false)), []Kind{MirrorJoined}},
		{before, before, nil},
	} {
		events := EventsFromChanges(7, 1000, []state.Change{{Kind: state.QueueChanged, Queue: c.now, OldQueue: c.old}})
		if !reflect.DeepEqual(kindsOf(events), c.want) {
			t.Errorf("%+v, want %v", events, c.want)
		}
	}
}

// A node that takes the masters of many queues along is one event, not thousands.
func TestManyQueues(t *testing.T) {
	running, gone := &state.Node{Name: "a", Status: state.NodeRunning}, &state.Node{Name: "a", Status: state.NodeDown}
	changes := []state.Change{{Kind: state.NodeChanged, OldNode: running, Node: gone}}
	for i := range 1000 {
		name, to := fmt.Sprint("q", i), []string{"b", "c"}[i%2]
		changes = append(changes, state.Change{Kind: state.QueueChanged, OldQueue: queueOf(name, "a", up("a", true), up(to, true)), Queue: queueOf(name, to, up(to, true))})
	}
	events := EventsFromChanges(7, 1000, changes)
	if len(events) != 4 || events[0].Text != "a failed or cannot be reached" || events[1].Kind != MirrorDropped ||
		events[2].Text != "the masters of 500 queues moved to b" {
		t.Errorf("%+v", events)
	}
}

func TestLog(t *testing.T) {
	l := New(100, 1)
	for i := range 1000 {
		l.Add(Event{Index: uint64(i), Time: int64(i), Kind: []Kind{Alarm, Loss}[i%2], VHost: []string{"", "a", "b"}[i%3]})
	}
	if n := len(l.Read(Query{VHosts: []string{"a", "b"}, Limit: 1000})); n < 100 || n > 125 {
		t.Errorf("%d events are kept", n)
	}
	got := l.Read(Query{Since: 980, Until: 995, Kinds: []Kind{Loss}, VHosts: []string{"a"}, Limit: 3})
	if len(got) != 3 || got[0].Time != 993 || got[1].Time != 991 || got[2].Time != 987 {
		t.Errorf("%+v", got)
	}
	all := l.Read(Query{VHosts: []string{"a", "b"}, Limit: 5})
	if merged := Merge(4, all, all[1:], []Event{{Time: 998, Text: "x"}}); len(merged) != 4 || merged[1].Time != 998 || merged[3].Time != 997 {
		t.Errorf("%+v", merged)
	}
}

func TestTally(t *testing.T) {
	failed := state.Change{Kind: state.NodeChanged, Node: &state.Node{Name: "a", Status: state.NodeDown}}
	queue := func(old, now *state.Queue) state.Change {
		return state.Change{Kind: state.QueueChanged, OldQueue: old, Queue: now}
	}
	before := queueOf("q", "a", up("a", true), up("b", true), up("c", false))
	for _, c := range []struct {
		changes []state.Change
		want    Counter
	}{
		{[]state.Change{failed, queue(before, queueOf("q", "b", up("b", true), up("c", false)))}, promotedFailure},
		{[]state.Change{queue(before, queueOf("q", "b", up("a", true), up("b", true), up("c", false)))}, promotedRequest},
		{[]state.Change{queue(queueOf("q", "b", up("b", true), up("c", true)), queueOf("q", "b", up("b", true), state.Member{Node: "c", State: state.MemberJoining}))}, droppedSlow},
		{[]state.Change{queue(queueOf("q", "b", up("b", true), up("c", true)), queueOf("q", "b", up("b", true)))}, droppedPolicy},
		{[]state.Change{queue(queueOf("q", "b", up("b", true), up("c", false)), queueOf("q", "b", up("b", true), up("c", true)))}, mirrorSynchronised},
	} {
		tally, other := NewCounters(), NewCounters()
		tally.Apply("b", c.changes)
		other.Apply("c", c.changes)
		for counter, n := range tally.Read() {
			if want := map[bool]uint64{true: 1}[counter == c.want]; n != want || other.Read()[counter] != 0 {
				t.Errorf("%v: %v is %d, and %d on a node without the master", c.want, counter, n, other.Read()[counter])
			}
		}
	}
}

func TestRoutineEventsDoNotPushOutOthers(t *testing.T) {
	l := New(100, 1)
	l.Add(Event{Index: 1, Time: 1, Kind: NodeDown})
	for i := range uint64(1000) {
		l.Add(Event{Index: 2 + i, Time: 2 + int64(i), Kind: MirrorJoined})
	}
	all := l.Read(Query{Limit: 1000})
	if len(all) < 100 || len(all) > 125 || all[0].Index != 1001 || all[len(all)-1].Kind != NodeDown {
		t.Errorf("%d events are kept, the oldest is %+v", len(all), all[len(all)-1])
	}
}

func TestACopyGetsEachEventOnce(t *testing.T) {
	first, other := New(100, 1), New(100, 2)
	var cursor Cursor
	fetch := func(from *Log) {
		for news := from.EventsAfter(cursor, 2); len(news.Events) > 0; news = from.EventsAfter(cursor, 2) {
			other.Add(news.Events...)
			cursor = news.Next
		}
	}
	first.Add(Event{Time: 5, Kind: Alarm}, Event{Index: 1, Time: 6}, Event{Time: 7, Kind: Alarm})
	other.Add(Event{Index: 1, Time: 6})
	fetch(first)
	restarted := New(100, 3)
	restarted.Add(Event{Time: 7, Kind: Alarm}, Event{Time: 2, Kind: Alarm})
	fetch(restarted)
	var times []int64
	for _, e := range other.Read(Query{Limit: 100}) {
		times = append(times, e.Time)
	}
	if want := []int64{7, 6, 5, 2}; !reflect.DeepEqual(times, want) {
		t.Errorf("the copy has events at %v, want %v", times, want)
	}
}

func TestLossNamesTheHolders(t *testing.T) {
	now := queueOf("q", "b", up("b", true), state.Member{Node: "a", State: state.MemberAway, Holder: true})
	now.LastLossEpoch = 2
	var w writer
	w.queue(queueOf("q", "a", up("a", true), up("b", false)), now)
	if text := fmt.Sprint(w.events); !strings.Contains(text, "messages may be missing until they return from a") {
		t.Errorf("the events are %s", text)
	}
}
