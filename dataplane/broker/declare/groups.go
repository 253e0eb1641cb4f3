package declare

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/dataplane/queue"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// These types implement queue.GroupKey for the values of the policy key group-by.
type (
	byRoutingKey struct{}
	byHeader     string
	byProperty   uint16 // the flag of a text property
)

var groupProperties = map[string]byProperty{
	"app_id": byProperty(property.AppID), policy.GroupByGroupID: byProperty(property.AppID), "type": byProperty(property.Type),
	"correlation_id": byProperty(property.CorrelationID), "user_id": byProperty(property.UserID),
}

func (byRoutingKey) Of(m *message.Message) string { return m.RoutingKey }

func (p byProperty) Of(m *message.Message) string { return property.Edit(m.Properties).Text(uint16(p)) }

func (h byHeader) Of(m *message.Message) string {
	value, _ := property.Edit(m.Properties).Header(string(h))
	return keyText(value)
}

// keyText returns the key for a header's value. Values compare as text, because clients differ in the types that they send.
func keyText(value any) string {
	switch v := value.(type) {
	case nil:
		return ""
	case string:
		return v
	case []byte:
		return string(v)
	}
	return fmt.Sprint(value)
}

// whyNoGroups returns why a queue cannot have groups, or "".
func whyNoGroups(q *state.Queue, args door.Table) string {
	switch {
	case q.Type == state.Stream:
		return "each consumer of a stream reads all its messages in their order"
	case keepsOrder(q.Name):
		return "the queues of MQTT, shovels, federation links and exchanges keep the order of their messages"
	case OptionsOf(q, args).Priorities > 0:
		return "a queue with x-max-priority delivers by priority"
	}
	return ""
}

// MayHaveGroups reports whether a policy with groups would take effect in a queue.
func MayHaveGroups(q *state.Queue) bool {
	args, _ := Arguments(q.Arguments) // arguments that cannot be read have no effect
	return whyNoGroups(q, args) == ""
}

// OrdersGroups reports whether a queue has ordered groups.
func OrdersGroups(q *state.Queue) bool { return q.Effective.OrdersGroups() && MayHaveGroups(q) }

// groupsOf returns the groups that a queue's policy asks for, and notes on the settings for groups that have no effect.
func groupsOf(q *state.Queue, args door.Table) (groups queue.Groups, notes []Note) {
	for _, key := range []string{policy.GroupBy, policy.GroupMode} {
		if _, given := args["x-"+key]; given {
			notes = append(notes, Note{"x-" + key, "only a policy sets groups, with the key " + key})
		}
	}
	by, set := q.Effective.String(policy.GroupBy)
	if !set {
		return groups, notes
	}
	if reason := whyNoGroups(q, args); reason != "" {
		return groups, append(notes, Note{policy.GroupBy, reason})
	}
	groups.Ordered = q.Effective.OrdersGroups()
	if name, is := strings.CutPrefix(by, policy.GroupByHeader); is {
		groups.Key = byHeader(name)
	} else if by == policy.GroupByRoutingKey {
		groups.Key = byRoutingKey{}
	} else {
		groups.Key = groupProperties[strings.TrimPrefix(by, policy.GroupByProperty)]
	}
	return groups, notes
}

// DominantHeader finds a header in a sample of encoded properties that would make a useful key: four in five messages have the same text
// in it, and some have another. Of several such headers it returns the one with the most values, and without any it returns nil.
func DominantHeader(sample [][]byte) (found *info.DominantHeader) {
	counts := map[string]map[string]int{} // by header and value
	for _, encoded := range sample {
		p, _ := property.Decode(encoded) // the properties were checked when the message was published
		for name, value := range p.Headers {
			if text, isText := value.(string); isText && !strings.HasPrefix(name, "x-first-death") && !strings.HasPrefix(name, "x-last-death") {
				if counts[name] == nil {
					counts[name] = map[string]int{}
				}
				counts[name][text]++
			}
		}
	}
	mostValues := 1
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		for value, count := range counts[name] {
			if 5*count >= 4*len(sample) && len(counts[name]) > mostValues {
				found, mostValues = &info.DominantHeader{Header: name, Value: value, Messages: count, Sampled: len(sample)}, len(counts[name])
			}
		}
	}
	return found
}
