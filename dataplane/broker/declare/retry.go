package declare

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/dataplane/queue"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file reads the settings of delayed retries, with which a requeued message waits before it is delivered again. The retry type says
// which requeues wait: failed, returned, all, or none (disabled). The delay begins at the minimum, and grows by the multiplier up to the
// maximum. The settings come from a queue's arguments and from its policies.

const (
	retryType        = "x-" + policy.RetryType
	deliveryLimitKey = "x-delivery-limit"
)

// retryArgument describes the argument for a policy key of delayed retries.
func retryArgument(key string) queueArgument {
	return queueArgument{key: "x-" + key, types: anyType, check: func(v any, args door.Table) string {
		fault := retryArguments(args).Fault(key, "x-", false)
		if kind, text := rendered(v); fault != "" {
			return fmt.Sprintf("it %s (given: %s '%s')", fault, kind, text)
		}
		return ""
	}}
}

// retryArguments returns the retry settings among a queue's arguments under their policy keys, or nil if there are none. Numbers become
// int64 or float64.
func retryArguments(args door.Table) (r policy.Retry) {
	for _, key := range policy.RetryKeys {
		v, given := args["x-"+key]
		if !given {
			continue
		}
		if r == nil {
			r = policy.Retry{}
		}
		switch n := v.(type) {
		case float32:
			v = float64(n)
		case field.Decimal:
			v = float64(n.Value) / math.Pow10(int(n.Scale))
		}
		if whole, ok := field.Integer(v); ok {
			v = whole
		}
		r[key] = v
	}
	return r
}

// belongsTo says whether a declaration of a type may have the argument. A classic queue may have x-delivery-limit only together with a
// retry type.
func (a queueArgument) belongsTo(t state.QueueType, args door.Table) bool {
	return a.types&typeRules[t].set != 0 || a.key == deliveryLimitKey && t == state.Classic && args[retryType] != nil
}

// retryOf returns a queue's settings for delayed retries, merged from its arguments and policies. The policies' retry type takes
// precedence, and of two numbers the smaller applies. The notes name the settings that have no effect.
func retryOf(q *state.Queue, args door.Table) (r queue.Retry, notes []Note) {
	// own has the settings from the queue's arguments, and ruled those from its policies.
	own, ruled := retryArguments(args), q.Effective.Retry()
	if len(own)+len(ruled) == 0 {
		return r, nil
	}
	for _, key := range policy.RetryKeys {
		if fault := own.Fault(key, "x-", true); fault != "" { // releases before 0.5 stored it without validation
			own, notes = nil, append(notes, Note{"x-" + key, "it " + fault})
		}
	}
	// note returns the notes with one more for the first of the keys that is set.
	note := func(reason string, keys ...string) []Note {
		for _, key := range keys {
			if own[key] != nil || ruled[key] != nil {
				return append(notes, Note{key, reason})
			}
		}
		return notes
	}
	smaller := func(key string) float64 {
		a, b := own.Number(key), ruled.Number(key)
		return cmp.Or(min(a, b), a, b) // 0 means that a number is not set
	}
	kind := cmp.Or(ruled[policy.RetryType], own[policy.RetryType])
	switch {
	case q.DeclaredType() == state.Stream:
		return r, note("a stream takes no message back", policy.RetryKeys[:]...)
	case keepsOrder(q.Name):
		return r, nil // no note, or a policy for all queues would be reported for each MQTT client
	case kind == nil:
		return r, note("it needs "+policy.RetryType, policy.RetryKeys[:]...)
	}
	// With any retry type, even "disabled", the queue counts delivery attempts.
	r.Attempts = (deliveryCount{})
	if kind == "disabled" {
		return r, notes
	}
	r.Min = int64(smaller(policy.RetryMin))
	if r.Min == 0 {
		return r, note("it needs "+policy.RetryMin, policy.RetryType)
	}
	r.Failed, r.Returned = kind != "returned", kind != "failed"
	r.Max, r.Multiplier = cmp.Or(int64(smaller(policy.RetryMax)), r.Min), smaller(policy.RetryMultiplier)
	if r.Max <= r.Min && r.Multiplier > 1 {
		return r, note("it needs a "+policy.RetryMax+" above "+policy.RetryMin, policy.RetryMultiplier)
	}
	return r, notes
}

// keepsOrder reports whether a queue is exempt from delayed retries: it belongs to MQTT, which forbids reordering, or only Warren reads it.
func keepsOrder(name string) bool {
	return state.IsSessionQueue(name) || strings.HasPrefix(name, state.FanOutPrefix) || state.IsTable(name) ||
		state.IsHoldingQueue(name) || state.IsBuffer(name)
}

// classicDeliveryLimit returns the delivery limit of a classic queue that counts delivery attempts. The argument x-delivery-limit applies
// only together with the argument for the retry type. An early version accepted it alone, and there it stays without effect.
func classicDeliveryLimit(args door.Table, policies policy.Definition) queue.Limit {
	if args[retryType] == nil {
		args = nil
	}
	return mergedSetting{key: deliveryLimitKey, args: args, policies: policies}.limit()
}

// IneffectiveIn returns the same notes as Ineffective; the cluster's state does not affect them.
func IneffectiveIn(_ *state.State, args door.Table) []Note { return Ineffective(args) }
