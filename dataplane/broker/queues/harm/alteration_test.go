package harm

import (
	"slices"
	"strings"
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/dataplane/exchange/loss"
	"warren/dataplane/message/field"
	"warren/metadata/policy"
	"warren/metadata/state"
)

var threeNodes = []*state.Node{{Name: "a"}, {Name: "b"}, {Name: "c"}}

func record(t *testing.T, definition string, args door.Table) *state.Queue {
	t.Helper()
	q := &state.Queue{Name: "q", Vhost: "/", Durable: true, Master: "a"}
	var err error
	if definition != "" {
		q.Effective, err = policy.Parse(definition, false)
	}
	if err == nil {
		q.Arguments, err = field.AppendTable(nil, args)
	}
	if err != nil {
		t.Fatal(err)
	}
	if args["x-queue-type"] == "quorum" {
		q.Type, q.EquivalenceArgs = state.Quorum, []state.Argument{{Key: state.ArgQueueType, Text: "quorum"}}
	}
	if args["x-single-active-consumer"] == true {
		q.EquivalenceArgs = []state.Argument{{Key: "x-single-active-consumer", Text: "true"}}
	}
	return q
}

func mentions(lines []string, text string) bool {
	return slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, text) })
}

func TestRisksAreRefusedUntilTheOperatorConsents(t *testing.T) {
	const all = `{"ha-mode":"all"}`
	backlog := info.Figures{Known: true, Messages: 9, MessagesReady: 9}
	keeping := door.Table{
		"x-queue-type": "quorum", "x-dead-letter-exchange": "dead", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish",
	}
	delaying := door.Table{"x-message-ttl": int64(5), "x-dead-letter-exchange": "dead"}
	dropped := loss.Outcome{Losses: []loss.Loss{{Queue: loss.Name{VHost: "/", Name: "q"}, Messages: 4}}}
	for want, c := range map[string]struct {
		Alteration
		option string
	}{
		"would drop up to 4 of its 9": {
			Alteration{Before: record(t, "", nil), After: record(t, "", door.Table{"x-max-length": int64(5)}), Figures: backlog, Overflow: dropped}, "--allow-overflow",
		},
		"from 3 to 1":              {Alteration{Before: record(t, all, nil), After: record(t, "", nil)}, "--force"},
		"would lose message-ttl 5": {Alteration{Before: record(t, `{"ha-mode":"all","message-ttl":5}`, nil), After: record(t, all, nil)}, "--force"},
		"would expire with its 9":  {Alteration{Before: record(t, "", nil), After: record(t, "", door.Table{"x-expires": int64(5)}), Figures: backlog}, "--force"},
		"would get message-ttl 5":  {Alteration{Before: record(t, "", nil), After: record(t, `{"message-ttl":5}`, nil)}, "--force"},
		"exchange 'typo' has no route": {
			Alteration{Before: record(t, "", delaying), After: record(t, "", door.Table{"x-dead-letter-exchange": "typo"}), RoutedBefore: true}, "--force",
		},
		"dropped instead of dead-lettered": {
			Alteration{Before: record(t, "", delaying), After: record(t, "", nil), Figures: backlog, RoutedBefore: true}, "--force",
		},
		"2 dead letters that wait": {
			Alteration{Before: record(t, "", keeping), After: record(t, "", door.Table{"x-queue-type": "quorum"}), Figures: info.Figures{MessagesDLX: 2}}, "--force",
		},
	} {
		a := c.Alteration
		a.Nodes, a.Force, a.AllowOverflow = threeNodes, c.option != "--force", c.option != "--allow-overflow"
		if refusals, _ := a.Evaluate(); len(refusals) != 1 || !mentions(refusals, want) || !mentions(refusals, c.option) {
			t.Errorf("without %s, the refusals are %q; want %q", c.option, refusals, want)
		}
		a.Force, a.AllowOverflow = true, true
		if refusals, warnings := a.Evaluate(); len(refusals) > 0 || !mentions(warnings, want) {
			t.Errorf("with %s, the refusals are %q and the warnings %q; want the warning %q", c.option, refusals, warnings, want)
		}
	}
}

func TestPolicyKeyThatAnArgumentReplacesIsNoLoss(t *testing.T) {
	a := Alteration{Before: record(t, `{"message-ttl":5,"queue-mode":"lazy"}`, nil), After: record(t, "", door.Table{"x-message-ttl": int64(5)}), Nodes: threeNodes}
	if refusals, _ := a.Evaluate(); len(refusals) > 0 {
		t.Errorf("it is refused: %q", refusals)
	}
}

func TestSingleActiveConsumerIsRefusedBesideAnExclusiveOne(t *testing.T) {
	a := Alteration{
		Before: record(t, "", nil), After: record(t, "", door.Table{"x-single-active-consumer": true}), Nodes: threeNodes,
		Figures: info.Figures{ExclusiveConsumerTag: "only"}, Force: true,
	}
	if refusals, _ := a.Evaluate(); !mentions(refusals, "exclusive consumer") {
		t.Errorf("the refusals are %q", refusals)
	}
}

func TestSettingsAreTheEffectiveOnes(t *testing.T) {
	const limit = `{"max-length":10}`
	a := Alteration{Before: record(t, limit, nil), After: record(t, limit, door.Table{"x-max-length": int64(99), "x-max-priority": int64(5), "x-max_length": int64(1)}), Nodes: threeNodes}
	for _, want := range []info.SettingChange{{Name: "max-length", Before: "10", After: "10"}, {Name: "max-priority", After: "5"}} {
		if !slices.Contains(a.Settings(), want) {
			t.Errorf("%v lacks %v", a.Settings(), want)
		}
	}
	if _, warnings := a.Evaluate(); !mentions(warnings, "max-length 10 wins") || !mentions(warnings, "x-max_length has no effect") {
		t.Errorf("the warnings are %q", warnings)
	}
}

func TestMessagesThatAnOlderNodeLeavesInMemoryAreCounted(t *testing.T) {
	figures, transient := info.Figures{Known: true, Messages: 9, MessagesPersistent: 2}, record(t, "", nil)
	transient.Durable = false
	for want, a := range map[string]Alteration{
		"the 9 messages": {Before: transient, After: record(t, "", nil)},
		"the 7 messages": {Before: record(t, "", nil), After: record(t, "", door.Table{"x-queue-type": "quorum"})},
	} {
		a.Figures, a.Nodes, a.Before.Members = figures, threeNodes, []state.Member{{Node: "a"}}
		if _, warnings := a.Evaluate(); !mentions(warnings, want) {
			t.Errorf("the warnings are %q, want %q", warnings, want)
		}
		a.Nodes = []*state.Node{{Name: "a", Versions: state.Versions{Features: state.SupportedFeatures()}}, {Name: "b"}, {Name: "c"}}
		if _, warnings := a.Evaluate(); mentions(warnings, want) {
			t.Errorf("although the queue's node writes its backlog, the warnings are %q", warnings)
		}
	}
}

func TestHeldMessagesCountAgainstAStricterLimitOnly(t *testing.T) {
	figures := info.Figures{Known: true, Messages: 50, MessagesReady: 2, MessagesUnacknowledged: 48}
	for limit, want := range map[int64]int64{5: 50, 10: 2, 20: 2} {
		a := Alteration{Before: record(t, "", door.Table{"x-max-length": int64(10)}), After: record(t, "", door.Table{"x-max-length": limit}), Figures: figures}
		if got := a.Backlog().Messages; got != want {
			t.Errorf("a limit that goes from 10 to %d meets %d messages, want %d", limit, got, want)
		}
	}
}
