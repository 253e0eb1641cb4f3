package policy

import (
	"slices"
	"strings"
)

// GroupBy and GroupMode are the keys that divide a queue's messages into groups. Each needs the other.
const (
	GroupBy   = "group-by"
	GroupMode = "group-mode"
)

// These are the values of GroupMode. Under both, the keys take turns. GroupOrdered also delivers a key's messages one at a time.
const (
	GroupFair    = "fair"
	GroupOrdered = "ordered"
)

// These are the values of GroupBy. A name follows each prefix. GroupByGroupID names AMQP 1.0's group-id, which is stored as app_id.
const (
	GroupByRoutingKey = "routing-key"
	GroupByGroupID    = "group-id"
	GroupByHeader     = "header:"
	GroupByProperty   = "property:"
)

// groupProperties are the names that may follow GroupByProperty.
var groupProperties = []string{"app_id", "type", "correlation_id", "user_id", GroupByGroupID}

const groupByRemedy = "use header:NAME, routing-key, group-id, or property: with app_id, type, correlation_id or user_id"

func isGroupBy(v any) bool {
	by, _ := v.(string)
	if name, is := strings.CutPrefix(by, GroupByHeader); is {
		return name != "" && len(name) <= 255 && name == strings.TrimSpace(name) // a space after the colon would match no header
	}
	if name, is := strings.CutPrefix(by, GroupByProperty); is {
		return slices.Contains(groupProperties, name)
	}
	return by == GroupByRoutingKey || by == GroupByGroupID
}

// validateGroups checks that a definition has both keys for groups, or neither.
func validateGroups(ms []decodedEntry) error {
	has := func(key string) bool {
		return slices.ContainsFunc(ms, func(m decodedEntry) bool { return m.key == key })
	}
	switch {
	case has(GroupBy) && !has(GroupMode):
		return validationErrorf("group-by needs group-mode; use fair or ordered")
	case has(GroupMode) && !has(GroupBy):
		return validationErrorf("group-mode needs group-by; %s", groupByRemedy)
	}
	return nil
}

// OrdersGroups reports whether the definition asks for ordered groups.
func (d Definition) OrdersGroups() bool {
	mode, _ := d.String(GroupMode)
	return mode == GroupOrdered
}
