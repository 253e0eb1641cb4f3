package simulation

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// forged is a sound history, and what of it the test changes.
type forged struct {
	one, two, undone, letter, both, late, dropped Message
	sound                                         []Event
}

func on(k Kind, m Message, queue string, session int) Event {
	return Event{Kind: k, Message: m, Queue: queue, Session: session, Count: 1, Limit: 1}
}

func again(e Event, after time.Duration) Event {
	e.Redelivered, e.At = true, after
	return e
}

func at(after time.Duration, e Event) Event {
	e.At = after
	return e
}

func forge() forged {
	one, two, undone := Message{"p0.1", 1}, Message{"p0.1", 2}, Message{"p6.1", 1}
	letter, both, late, dropped := Message{"p2.1", 1}, Message{"p1.1", 1}, Message{"p3.1", 1}, Message{"p4.1", 1}
	return forged{one, two, undone, letter, both, late, dropped, []Event{
		{Kind: Published, Message: one}, {Kind: Published, Message: two}, {Kind: Confirmed, Message: one}, {Kind: Confirmed, Message: two},
		on(Delivered, one, "single", 1), on(Acked, one, "single", 1),
		on(Delivered, two, "single", 1), at(time.Minute, Event{Kind: Lost, Session: 1}),
		again(on(Delivered, two, "single", 2), time.Minute), on(Acked, two, "single", 2),
		{Kind: Published, Message: letter}, {Kind: Confirmed, Message: letter},
		on(Delivered, letter, "rejecting", 3), on(Rejected, letter, "rejecting", 3),
		on(Delivered, letter, "letters1", 4), on(Acked, letter, "letters1", 4),
		on(Delivered, letter, "letters2", 5), on(Acked, letter, "letters2", 5),
		{Kind: Published, Message: both}, {Kind: Confirmed, Message: both},
		on(Delivered, both, "left", 6), on(Returned, both, "left", 6), again(on(Delivered, both, "left", 6), 0), on(Acked, both, "left", 6),
		on(Delivered, both, "right", 7), on(Acked, both, "right", 7),
		{Kind: Published, Message: late}, {Kind: Confirmed, Message: late},
		at(2*time.Second, on(Delivered, late, "late", 8)), on(Acked, late, "late", 8),
		{Kind: Published, Message: dropped}, {Kind: Confirmed, Message: dropped}, {Kind: Counted, Queue: "limited", Count: 10},
		on(Delivered, dropped, "dropped", 9), on(Acked, dropped, "dropped", 9),
		{Kind: Published, Message: undone}, {Kind: RolledBack, Message: undone},
	}}
}

// TestChecks: each check finds the fault in a forged history, and nothing in the same history without it.
func TestChecks(t *testing.T) {
	f := forge()
	one, two, undone, letter, both, late, sound := f.one, f.two, f.undone, f.letter, f.both, f.late, f.sound
	check := func(events []Event) string {
		return strings.Join(append(topology.Missing(events), topology.Judge(events)...), "\n")
	}
	if got := check(sound); got != "" {
		t.Fatalf("complaints about a sound history:\n%s", got)
	}
	without := func(gone Event) (events []Event) {
		for _, e := range sound {
			if e != gone {
				events = append(events, e)
			}
		}
		if len(events) == len(sound) {
			t.Fatalf("there is no %+v", gone)
		}
		return events
	}
	with := func(after, e Event) []Event {
		i := slices.Index(sound, after)
		if i < 0 {
			t.Fatalf("there is no %+v", after)
		}
		return slices.Insert(slices.Clone(sound), i+1, e)
	}
	last := sound[len(sound)-1]
	for name, c := range map[string]struct {
		events []Event
		want   string
	}{
		"a confirmed message is lost":             {without(on(Acked, two, "single", 2)), "p0.1/2 in single, which was confirmed"},
		"one of two queues lacks a message":       {without(on(Acked, both, "right", 7)), "p1.1/1 in right, which was confirmed"},
		"one of two targets lacks a letter":       {without(on(Acked, letter, "letters2", 5)), "p2.1/1 in letters2, which was rejected"},
		"an expired message is lost":              {without(on(Acked, late, "late", 8)), "p3.1/1 in late"},
		"a message is invented":                   {with(last, on(Delivered, Message{"p0.1", 9}, "single", 1)), "nobody published it"},
		"a transaction is half undone":            {with(last, on(Delivered, undone, "ledger", 1)), "rolled back"},
		"a message is in a foreign queue":         {with(last, on(Delivered, one, "left", 6)), "not published to this queue"},
		"a message comes again after its ack":     {with(on(Acked, one, "single", 1), again(on(Delivered, one, "single", 2), 0)), "is still connected"},
		"a message comes to two consumers":        {with(on(Delivered, two, "single", 1), again(on(Delivered, two, "single", 2), 0)), "consumer 1 has it"},
		"a repeated delivery is not marked":       {with(on(Returned, both, "left", 6), on(Delivered, both, "left", 6)), "without the mark"},
		"a message comes first after a later one": {with(on(Acked, two, "single", 2), on(Delivered, one, "single", 1)), "for the first time after number 2"},
		"a consumer gets more than it wants":      {with(last, Event{Kind: Delivered, Message: one, Queue: "single", Count: 3, Limit: 2}), "has 3 deliveries, and wants 2"},
		"a queue has more than it may":            {with(last, Event{Kind: Counted, Queue: "limited", Count: 12}), "12 messages are ready"},
		"a message expires early":                 {with(last, on(Delivered, late, "late", 8)), "expired too early"},
		"a message does not expire":               {with(last, at(time.Minute, on(Delivered, late, "expiring", 8))), "it has expired"},
	} {
		if got := check(c.events); !strings.Contains(got, c.want) {
			t.Errorf("%s: the checks say %q", name, got)
		}
	}
}

func TestChecksOfExpiry(t *testing.T) {
	m, end := forge().late, topology.queue("expiring").TTL+skew
	for name, c := range map[string]struct {
		asked, came time.Duration
		wrong       int
	}{
		"asked for in time, and long under way":  {end, time.Minute, 0},
		"asked for too late":                     {end + 1, end + 1, 1},
		"asked for too late, and long under way": {end + 1, time.Minute, 1},
	} {
		e := at(c.came, on(Delivered, m, "expiring", 1))
		e.Waited = c.came - c.asked
		if got := topology.Judge([]Event{{Kind: Published, Message: m}, {Kind: Confirmed, Message: m}, e}); len(got) != c.wrong {
			t.Errorf("%s: the checks say %q", name, got)
		}
	}
}

func TestChecksOfPriorities(t *testing.T) {
	for _, c := range []struct {
		order []int // the priority of each is its number modulo 3
		want  string
	}{
		{[]int{0, 2, 1, 3}, ""},
		{[]int{0, 1, 2, 3}, "waited for 2 messages of a lower priority"},
		{[]int{3, 2, 1, 0}, "for the first time after number 3"},
	} {
		var sent, came []Event
		for i, n := range c.order {
			sent = append(sent, Event{Kind: Published, Message: Message{"p7.1", i}}, Event{Kind: Confirmed, Message: Message{"p7.1", i}})
			came = append(came, at(time.Second, on(Delivered, Message{"p7.1", n}, "ranked", 1)))
		}
		if got := strings.Join(topology.Judge(append(sent, came...)), "\n"); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%v: the checks say %q", c.order, got)
		}
	}
}

func TestChecksBesideDeliveries(t *testing.T) {
	f := forge()
	if got := Unserved(f.sound[2:], []string{"p0", "p1", "p6"}); !slices.Equal(got, []string{"p0", "p6"}) {
		t.Errorf("not served: %v", got)
	}
	slow := []Event{{At: time.Second, Kind: Confirmed, Message: Message{"p0.1", 0}}, {At: time.Minute, Kind: Confirmed, Message: Message{"p1.1", 0}}}
	if got := withoutConfirm(slow, []string{"p0", "p1", "p2"}, 2*time.Second); !slices.Equal(got, []string{"p0", "p2"}) {
		t.Errorf("without a recent confirm: %v", got)
	}
	const log = "node is up\nprotocol invariant violated\nmessages_lost=3\n"
	if len(Confessions(log, false)) != 2 || len(Confessions(log, true)) != 1 {
		t.Error("the log is read wrongly")
	}
	if parseMessage(f.one.body()) != f.one || parseMessage(append(f.one.body(), 0)) == f.one {
		t.Error("bodies are read wrongly")
	}
}

func TestChecksOfChanges(t *testing.T) {
	set, cleared := Change{Verb: Set, From: 1, To: 2, Outcome: Done}, Change{From: 5, To: 6, Outcome: Done}
	declared, other := Change{Verb: Declare, Outcome: Done}, Change{Verb: Declare, Value: 1, Outcome: Done}
	differs, removed, found := Change{Verb: Declare, Value: 1, Outcome: Differs}, Change{Verb: Remove, Outcome: Done}, Change{Verb: Find, Outcome: Done}
	absent, unanswered := Change{From: 3, To: 4, Outcome: Absent}, Change{Verb: Set, From: 1, To: 2}
	for name, c := range map[string]struct {
		changes []Change
		wrong   int
	}{
		"one after the other": {[]Change{set, cleared}, 0},
		"a late effect":       {[]Change{unanswered, absent, cleared}, 0},
		"a lost change":       {[]Change{set, absent}, 1},
		"cleared twice":       {[]Change{set, cleared, cleared}, 1},

		"a queue is declared anew":   {inTurn(declared, differs, removed, removed, other), 0},
		"two declarations win":       {inTurn(declared, other), 1},
		"a deletion does nothing":    {inTurn(declared, removed, differs), 1},
		"a member comes and goes":    {inTurn(set, found, removed, Change{Verb: Find, Outcome: Absent}), 0},
		"a forgotten member returns": {inTurn(set, removed, found), 1},
		"a new member is not known":  {inTurn(set, Change{Verb: Remove, Outcome: Absent}), 1},
	} {
		if got := Unordered(c.changes); len(got) != c.wrong {
			t.Errorf("%s: the check says %q", name, got)
		}
	}
}

// inTurn has each change begin after the one before has ended.
func inTurn(changes ...Change) []Change {
	for i := range changes {
		changes[i].From, changes[i].To = time.Duration(2*i), time.Duration(2*i+1)
	}
	return changes
}

func TestChecksOfLimits(t *testing.T) {
	if got := Unblocked(forge().sound[1:4]); len(got) != 1 || !strings.HasPrefix(got[0], "p0.1/2 ") {
		t.Errorf("one message was published before the alarm, one during it: the check says %q", got)
	}
	for _, use := range []Use{atRest, {Heap: atRest.Heap + 1}, {Disk: atRest.Disk + 1}, {Goroutines: atRest.Goroutines + 1}} {
		if use.Exceeds(atRest) == (use == atRest) {
			t.Errorf("%+v is judged wrongly", use)
		}
	}
}

func TestFirstDeliveryMayBeOvertakenOnADyingConnection(t *testing.T) {
	m := Message{"p0.1", 1}
	events := []Event{
		{Kind: Published, Message: m}, again(on(Delivered, m, "single", 2), 0), on(Acked, m, "single", 2), on(Delivered, m, "single", 1),
	}
	if wrong := topology.Judge(events); len(wrong) != 2 {
		t.Errorf("complaints about a connection that goes on: %q", wrong)
	}
	if wrong := topology.Judge(append(events, Event{Kind: Lost, Session: 1})); len(wrong) > 0 {
		t.Errorf("complaints about a connection that ends: %q", wrong)
	}
}

func TestRepetitionMayBeOvertakenOnlyOnAConnectionThatEndsAtOnce(t *testing.T) {
	m := Message{"p0.1", 1}
	for end, want := range map[time.Duration]int{waking: 0, waking + 1: 1} {
		wrong := topology.Judge([]Event{
			{Kind: Published, Message: m}, again(on(Delivered, m, "single", 2), 0), on(Acked, m, "single", 2),
			again(on(Delivered, m, "single", 1), 0), {Kind: Lost, Session: 1, At: end},
		})
		if len(wrong) != want {
			t.Errorf("the connection ends after %s: %q", end, wrong)
		}
	}
}

func TestChecksOfRepeatsAfterAPromotionWithLoss(t *testing.T) {
	m := forge().one
	for name, c := range map[string]struct {
		salvaged, reverts bool
		wrong             int
	}{
		"at its old position": {wrong: 1},
		"from quarantine":     {salvaged: true},
		"from a stale copy":   {reverts: true},
	} {
		promoted := &Topology{Routes: topology.Routes, Queues: slices.Clone(topology.Queues)}
		for i := range promoted.Queues {
			promoted.Queues[i].Regains, promoted.Queues[i].Reverts = true, c.reverts
		}
		repeat := again(on(Delivered, m, "single", 1), time.Second)
		repeat.Salvaged = c.salvaged
		if wrong := promoted.Judge([]Event{{Kind: Published, Message: m}, on(Delivered, m, "single", 1), repeat}); len(wrong) != c.wrong {
			t.Errorf("a held message comes again %s, and the checks say %q", name, wrong)
		}
	}
}
