package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// LimitUsage is the current count of a resource together with its limit.
type LimitUsage struct{ Count, Limit int64 }

// checkVHostQueueLimits finds the virtual hosts that have reached max-queues.
func (e *examination) checkVHostQueueLimits() {
	for _, vhost := range slices.Sorted(maps.Keys(e.QueueLimits)) {
		fill := e.QueueLimits[vhost]
		if fill.Limit < 0 || fill.Count < fill.Limit || !e.coversVHost(vhost) {
			continue
		}
		f := admin.Finding{
			Kind: "queue_limit", Severity: admin.SeverityCritical, Summary: fmt.Sprintf("Vhost '%s' refuses new queues", vhost),
			Cause:  fmt.Sprintf("It has %d queues, and its max-queues is %d.", fill.Count, fill.Limit),
			Remedy: "Delete queues, or raise the limit with set_vhost_limits.", Command: e.ctl("list_vhost_limits", "-p", vhost),
		}
		if fill.Limit == 0 { // an operator has forbidden new queues on purpose
			f.Severity = admin.SeverityWarning
		}
		e.add(f)
	}
}

// namedUsers is how many users a finding names.
const namedUsers = 5

// checkUserLimits finds the users who have reached a limit. That is only a warning: one application often has a user of its
// own, with just the connections that it needs.
func (e *examination) checkUserLimits() {
	var full []string
	for _, limits := range e.UserLimits {
		var load admin.UserConnectionCounts
		for _, report := range e.Reports {
			load.Connections += report.Status.LimitedUsers[limits.Owner].Connections
			load.Channels += report.Status.LimitedUsers[limits.Owner].Channels
		}
		if most, ok := limits.Get(state.LimitConnections); ok && most >= 0 && load.Connections >= most {
			full = append(full, fmt.Sprintf("'%s' has %d of %d connections", limits.Owner, load.Connections, most))
		} else if most, ok := limits.Get(state.LimitChannels); ok && most >= 0 && load.Channels >= most {
			full = append(full, fmt.Sprintf("'%s' has %d of %d channels", limits.Owner, load.Channels, most))
		}
	}
	if len(full) == 0 {
		return
	}
	f := admin.Finding{
		Kind: "user_full", Severity: admin.SeverityWarning, Summary: "A user is refused new connections or channels",
		Cause:  "User " + strings.Join(full[:min(len(full), namedUsers)], ", user ") + ".",
		Remedy: "Close some, or raise the limit with set_user_limits.", Command: e.ctl("list_user_limits", "--global"),
	}
	if len(full) > 1 {
		f.Summary = fmt.Sprintf("%d users are refused new connections or channels", len(full))
	}
	e.add(f)
}
