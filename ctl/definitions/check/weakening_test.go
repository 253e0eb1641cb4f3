package check

import (
	"strings"
	"testing"

	"warren/metadata/policy"
	"warren/metadata/state"
)

func TestEarlyConfirmsAreReportedWithTheirPriceOnce(t *testing.T) {
	stored := &state.Queue{Name: "jobs", Durable: true}
	consumed := &state.Queue{Name: "jobs", Durable: true, Effective: policy.Definition{{Key: policy.ConfirmWhen, Value: `"stored-or-consumed"`}}}
	warnings := func(was, now *state.Queue) string {
		return strings.Join(WeakeningWarnings(nil, []state.Change{{Kind: state.QueueChanged, OldQueue: was, Queue: now}}, nil), "\n")
	}
	if got := warnings(stored, consumed); !strings.Contains(got, "must await its own confirms") {
		t.Errorf("setting the key: %q", got)
	}
	if got := warnings(consumed, consumed) + warnings(consumed, stored); got != "" {
		t.Errorf("keeping or removing the key: %q", got)
	}
}

func TestPolicyThatOnlyAddsEarlyConfirmsIsNotToldToRepeatKeys(t *testing.T) {
	was := &state.Queue{Name: "jobs", Durable: true, HasPolicy: true, Policy: "old"}
	now := &state.Queue{Name: "jobs", Durable: true, Effective: policy.Definition{{Key: policy.ConfirmWhen, Value: `"stored-or-consumed"`}}}
	set := &state.SetPolicy{Policy: state.Policy{Name: "new"}}
	got := WeakeningWarnings(set, []state.Change{{Kind: state.QueueChanged, OldQueue: was, Queue: now}}, nil)
	if len(got) != 1 || strings.Contains(got[0], "repeat the keys") {
		t.Errorf("warnings: %q", got)
	}
}
