package state

import (
	"testing"

	"warren/metadata/policy"
)

var confirmConsumed = policy.Definition{{Key: policy.ConfirmWhen, Value: `"stored-or-consumed"`}}

func TestConfirmWhenNeedsTheFlagOfItsRelease(t *testing.T) {
	with := &SetPolicy{Policy: Policy{Definition: confirmConsumed}}
	without := &SetPolicy{Policy: Policy{Definition: policy.Definition{{Key: "ha-mode", Value: `"all"`}}}}
	for set, want := range map[*SetPolicy]string{with: FeatureRelease8, without: ""} {
		imported, err := NewImport([]Command{without, set})
		if err != nil {
			t.Fatal(err)
		}
		if FeatureOf(set) != want || FeatureOf(imported) != want {
			t.Errorf("%s needs %q, and in an import %q; want %q", set.Policy.Definition.JSON(), FeatureOf(set), FeatureOf(imported), want)
		}
	}
}

func TestOnlyOrdinaryClassicQueuesConfirmConsumedMessages(t *testing.T) {
	for name, tc := range map[string]struct {
		queue Queue
		want  bool
	}{
		"classic":          {Queue{Effective: confirmConsumed}, true},
		"without the key":  {Queue{}, false},
		"quorum":           {Queue{Effective: confirmConsumed, Type: Quorum}, false},
		"stream":           {Queue{Effective: confirmConsumed, Type: Stream}, false},
		"a shovel's queue": {Queue{Effective: confirmConsumed, EquivalenceArgs: []Argument{{Key: ArgMirrored, Text: "true"}}}, false},
	} {
		if got := tc.queue.ConfirmsConsumed(); got != tc.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
