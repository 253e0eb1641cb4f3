package why

import (
	"strings"
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/base/info/vitals"
	"warren/metadata/policy"
	"warren/metadata/state"
)

func TestConfirmWhenIsSuggestedOnlyWhereItHelps(t *testing.T) {
	const suggested, explained = "With the policy key confirm-when", "Policy 'p' sets confirm-when"
	type facts struct {
		state.Queue
		figures       info.Figures
		confirm, disk float64
	}
	for name, tc := range map[string]struct {
		change func(*facts)
		want   string
	}{
		"slow disks and an empty queue": {func(*facts) {}, suggested},
		"a message in work": {func(f *facts) {
			f.figures.Messages, f.figures.ConsumerProgress = 1, &info.ConsumerProgress{Now: 60_000, Usual: 1}
		}, suggested},
		"slow consumers": {func(f *facts) {
			f.figures.Messages, f.figures.ConsumerProgress = 1, &info.ConsumerProgress{Now: 60_000, Usual: 50}
		}, ""},
		"a backlog": {func(f *facts) {
			f.figures.Messages, f.figures.MessagesReady, f.figures.ConsumerProgress = 9, 9, &info.ConsumerProgress{Now: 60_000}
		}, ""},
		"no consumer":                {func(f *facts) { f.figures.Consumers = 0 }, ""},
		"automatic acknowledgements": {func(f *facts) { f.figures.MessageStats = info.Messages{} }, ""},
		"quick disks":                {func(f *facts) { f.confirm, f.disk = 1, 0.8 }, ""},
		"another cause":              {func(f *facts) { f.confirm = 900 }, ""},
		"a quorum queue":             {func(f *facts) { f.Type = state.Quorum }, ""},
		"the key is set": {func(f *facts) {
			f.confirm, f.Effective = 0.5, policy.Definition{{Key: policy.ConfirmWhen, Value: `"stored-or-consumed"`}}
		}, explained},
	} {
		f := facts{confirm: 10, disk: 8, figures: info.Figures{Known: true, Consumers: 1}, Queue: state.Queue{
			ID: 1, Durable: true, Master: "a", Policy: "p", Status: state.QueueRunning, Members: []state.Member{{Node: "a", State: state.MemberUp}},
		}}
		f.figures.MessageStats.Counts = make([]uint64, info.Acked+1)
		f.figures.MessageStats.Counts[info.Acked] = 100
		tc.change(&f)
		v := Vitals{"a": {Disk: millis(f.disk), Confirms: map[uint64]vitals.Confirms{1: {Reading: millis(f.confirm), Persistent: true}}}}
		got := v.ExplainConfirmWhen(&f.Queue, f.figures)
		if !strings.Contains(got, tc.want) || strings.Contains(got, confirmWhenPrice) != (tc.want != "") {
			t.Errorf("%s: %q", name, got)
		}
	}
}
