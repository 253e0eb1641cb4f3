package why

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// After alter_queue has changed a queue's declaration, the queue still admits clients that declare it as before (a former declaration),
// until an operator ends that tolerance with --finish. This file words what the nodes report about such clients, and about clients whose
// declarations are refused.

// Declarations returns sentences about a queue's former declarations, and about the clients whose declarations it refuses again and
// again. nodes are the members of the cluster, whose reports may be missing.
func Declarations(q *state.Queue, reports map[string]admin.NodeReport, nodes []string) (sentences []string) {
	if len(q.FormerDeclarations) > 0 {
		declarers := FormerDeclarersOf(reports, nodes)
		text := fmt.Sprintf("It was altered, and also admits %s.", counted(int64(len(q.FormerDeclarations)), "former declaration"))
		if clients := declarers.describe(q, false); clients != "" {
			text += " It was declared in a former way by " + clients + "."
		} else if len(declarers.unknown) == 0 {
			text += " No open connection has declared it in a former way. End the tolerance with: " +
				ctl("alter_queue", admin.ObjectName{VHost: q.Vhost, Name: q.Name}) + " --finish"
		}
		if len(declarers.unknown) > 0 {
			text += " Nothing is known about the clients of " + strings.Join(declarers.unknown, ", ") + "."
		}
		sentences = append(sentences, text)
	}
	for _, r := range RefusedDeclarations(reports) {
		if r.VHost != q.Vhost || r.Queue != q.Name {
			continue
		}
		cure := "No alteration can admit it, so change the client."
		if r.Options != nil {
			cure = "If the client is right, admit it with: " + AdmittingCommand(r)
		}
		sentences = append(sentences, fmt.Sprintf("Client '%s' was refused %d times: %s. %s", r.Client, r.Count, r.Difference, cure))
	}
	return sentences
}

// RefusedDeclarations merges the nodes' lists of refused clients, since a client may try several nodes.
func RefusedDeclarations(reports map[string]admin.NodeReport) (all []info.RefusedDeclaration) {
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		for _, r := range reports[node].Refused {
			same := func(o info.RefusedDeclaration) bool {
				return o.VHost == r.VHost && o.Queue == r.Queue && o.Client == r.Client
			}
			if i := slices.IndexFunc(all, same); i >= 0 {
				all[i].Count += r.Count
			} else {
				all = append(all, r)
			}
		}
	}
	return all
}

// AdmittingCommand is the command line that gives a queue the declaration of a refused client.
func AdmittingCommand(r info.RefusedDeclaration) string {
	line := ctl("alter_queue", admin.ObjectName{VHost: r.VHost, Name: r.Queue})
	for _, option := range r.Options {
		line += " " + Quote(option)
	}
	return line
}

// FormerDeclarers has, by the queue's ID, the open connections of all nodes that have declared an altered queue in a former way.
type FormerDeclarers struct {
	byQueue map[uint64]info.FormerDeclarers
	unknown []string // the nodes that have not reported
}

// FormerDeclarersOf merges the reports of the given nodes.
func FormerDeclarersOf(reports map[string]admin.NodeReport, nodes []string) FormerDeclarers {
	all := FormerDeclarers{byQueue: map[uint64]info.FormerDeclarers{}}
	for _, node := range nodes {
		if !reports[node].HasResult(admin.ReportFormerDeclarers) {
			all.unknown = append(all.unknown, node)
		}
		for _, d := range reports[node].Former {
			sum := all.byQueue[d.Queue]
			sum.Count, sum.Clients = sum.Count+d.Count, append(sum.Clients, d.Clients...)
			all.byQueue[d.Queue] = sum
		}
	}
	return all
}

// FinishWarnings returns the warnings for an operator who ends the former declarations of a queue.
func (all FormerDeclarers) FinishWarnings(q *state.Queue, hideClients bool) (warnings []string) {
	if clients := all.describe(q, hideClients); clients != "" {
		warnings = append(warnings, "the next declaration is refused for "+clients)
	}
	if len(all.unknown) > 0 {
		warnings = append(warnings, "nothing is known about the clients of "+strings.Join(all.unknown, ", "))
	}
	return warnings
}

// describe counts the former declarers of a queue, and names them unless hideClients is set. It returns the empty string if there are none.
func (all FormerDeclarers) describe(q *state.Queue, hideClients bool) string {
	d := all.byQueue[q.ID]
	if d.Count == 0 {
		return ""
	}
	count := counted(int64(d.Count), "open connection")
	if hideClients {
		return count
	}
	return fmt.Sprintf("%s ('%s')", count, strings.Join(slices.Compact(slices.Sorted(slices.Values(d.Clients))), "', '"))
}
