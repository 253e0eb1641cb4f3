package harm

import (
	"cmp"
	"strconv"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/queue"
	"warren/metadata/state"
)

// Settings lists a queue's effective settings in two of its records, as its arguments and policies together give them. A
// setting that the queue has neither before nor after is left out.
func Settings(was, now *state.Queue, nodes []*state.Node) (all []info.SettingChange) {
	after := effectiveSettings(now, nodes)
	for i, before := range effectiveSettings(was, nodes) {
		if before.value != "" || after[i].value != "" {
			all = append(all, info.SettingChange{Name: before.name, Before: before.value, After: after[i].value})
		}
	}
	return all
}

// setting is one effective setting, named by its policy key where it has one. The value is empty if the queue does not have the setting.
type setting struct{ name, value string }

var overflowNames = map[queue.Overflow]string{
	queue.DropHead: "drop-head", queue.RejectPublish: "reject-publish", queue.RejectPublishDLX: "reject-publish-dlx",
}

// effectiveSettings returns the same settings in the same order for every queue.
func effectiveSettings(q *state.Queue, nodes []*state.Node) []setting {
	s := declare.SettingsFromRecord(q)
	timeout, hasTimeout := declare.ConsumerTimeout(q)
	args, _ := declare.Arguments(q.Arguments) // arguments that cannot be read have no effect
	groupBy, _ := q.Effective.String("group-by")
	maxAge, byPolicy := q.Effective.String("max-age")
	if !byPolicy {
		maxAge, _ = args["x-max-age"].(string)
	}
	return []setting{
		{"type", q.Type.String()},
		{"durable", strconv.FormatBool(q.Durable)},
		{"policy", q.Policy},
		{"operator-policy", q.OperatorPolicy},
		{"copies", strconv.Itoa(q.CopiesWanted(nodes))},
		{"max-priority", number(priorityLevels(q) > 0, int64(priorityLevels(q)-1))},
		{"single-active-consumer", text(declare.SingleActive(q), "true")},
		{"message-ttl", limit(s.TTL)},
		{"expires", limit(s.Expires)},
		{"max-length", limit(s.MaxLength)},
		{"max-length-bytes", cmp.Or(limit(s.MaxBytes), limit(s.Retention.MaxBytes))},
		{"max-age", text(s.Retention.MaxAge.Set, maxAge)},
		{"overflow", text(s.MaxLength.Set || s.MaxBytes.Set || s.Overflow != queue.DropHead, overflowNames[s.Overflow])},
		{"dead-letter-exchange", text(s.DeadLetters.On, cmp.Or(s.DeadLetters.Exchange, `""`))},
		{"dead-letter-routing-key", text(s.DeadLetters.HasKey, cmp.Or(s.DeadLetters.Key, `""`))},
		{"dead-letter-strategy", text(s.KeepLetters, "at-least-once")},
		{"delivery-limit", limit(s.DeliveryLimit)},
		{"delayed-retry-min", number(s.Retry.Min > 0, s.Retry.Min)},
		{"delayed-retry-max", number(s.Retry.Max > 0, s.Retry.Max)},
		{"group-by", text(s.Groups.Key != nil, groupBy)},
		{"consumer-timeout", number(hasTimeout, timeout)},
	}
}

// priorityLevels returns the number of a queue's priorities, or 0 if it has none.
func priorityLevels(q *state.Queue) int {
	args, _ := declare.Arguments(q.Arguments) // arguments that cannot be read have no effect
	return declare.OptionsOf(q, args).Priorities
}

// text returns value if the setting applies, and otherwise the empty string, which marks a setting that the queue does not have.
func text(applies bool, value string) string {
	if applies {
		return value
	}
	return ""
}

func number(applies bool, n int64) string { return text(applies, strconv.FormatInt(n, 10)) }

func limit(l queue.Limit) string { return number(l.Set, l.Value) }
