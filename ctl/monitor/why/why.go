package why

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"warren/ctl/admin"
)

// Kinds of reasons, by what they mean for the queue's messages.
const (
	OK   = "ok"
	Warn = "warn" // one more fault can stop the queue, or lose messages
	Bad  = "bad"  // the queue is down, or has lost messages
)

// Reason is one statement in the explanation of a queue's copies. Node names the node whose copy it is about, and is empty for a statement
// about the whole queue.
type Reason struct {
	Kind string  `json:"kind"`
	Node string  `json:"node"`
	Text string  `json:"text"`
	Cure *Remedy `json:"cure"` // nil if no command is needed or can be offered
}

// The values of Remedy.Action.
const (
	Synchronise = "sync"    // copy to the mirrors what they lack
	Mirror      = "mirror"  // set a policy that mirrors the queue
	Promote     = "promote" // continue from a mirror's copy
	Examine     = "examine" // find out what is wrong with the cluster
)

// Remedy is what an operator can do about a reason. Command is a line for the shell.
type Remedy struct {
	Action  string `json:"action"`
	Command string `json:"command"`
}

// Explain explains a queue's copies: first its policy, then each copy, then what comes next.
func Explain(queue admin.ObjectName, r admin.RingInfo) []Reason {
	all := mirroringReasons(queue, r)
	if r.Status == admin.StateUnknown {
		all = slices.Insert(all, 0, Reason{Kind: Bad, Cure: &Remedy{Examine, "warren doctor"}, Text: "The queue's state is unknown. " + r.VisibilityWarning})
	}
	for _, text := range slices.Concat(r.Ineffective, r.Declarations) {
		all = append(all, Reason{Kind: Warn, Text: text})
	}
	all = slices.Concat(all, groupReasons(queue, r), retryReasons(r))
	if r.ConfirmWhen != "" {
		all = append(all, Reason{Kind: OK, Text: r.ConfirmWhen})
	}
	all = append(all, raisedLimits(r.LimitIncrease)...)
	// behind is set once no further sync_queue need be offered: one such command covers all mirrors, and a synchronisation may be pending
	// already.
	behind := r.SyncWaitsFor != ""
	for _, m := range r.Members {
		reason := Reason{Kind: OK, Node: m.Node, Text: m.Node + " " + memberPhrase(r, m)}
		if m.State != "up" || !m.Synchronised {
			reason.Kind = Warn
		}
		// sync_queue is offered for an ordinary mirror in the ring that is known to lack messages, while the queue runs.
		if m.State == "up" && !m.Synchronised && !m.Temporary && !m.Holder && !IsBeingCompared(m) && !behind && r.Status == "running" {
			reason.Cure, behind = &Remedy{Synchronise, ctl("sync_queue", queue)}, true
		}
		all = append(all, reason)
	}
	if r.SyncWaitsFor != "" {
		all = append(all, Reason{Kind: Warn, Text: "The synchronisation waits for " + r.SyncWaitsFor})
	}
	// LateMessages counts the messages that a copy has brought after the queue had continued without them, and that its node has
	// quarantined. They get a reason of their own, and are not also reported as lost.
	if r.LateMessages > 0 {
		r.Lost -= min(r.Lost, r.LateMessages)
		all = append(all, quarantineReason(r))
	}
	if r.LossEpoch > 0 || r.Lost > 0 || r.LostMore {
		kind := Bad
		if r.LossKnown && r.Lost == 0 && !r.LostMore {
			kind = OK
		}
		all = append(all, Reason{Kind: kind, Text: lossPhrase(r) + returnPhrase(r)})
	}
	if r.Recovered {
		all = append(all, Reason{Kind: Warn, Text: "The cluster was recovered: what only the lost nodes had confirmed is missing."})
	}
	if r.Status == admin.StateUnknown {
		return all
	}
	if r.Status != "running" {
		return append(all, outageReason(queue, r.Outage))
	}
	if r.Exclusive { // its client is connected to the master's node, and ends with it
		return all
	}
	all = append(all, zoneReasons(queue, r)...)
	all = append(all,
		Reason{Kind: kindOf(r.OnFailure), Text: fmt.Sprintf("If %s fails: %s.", r.Master, successorPhrase(r, r.OnFailure, "ha-promote-on-failure"))},
		Reason{Kind: kindOf(r.OnShutdown), Text: fmt.Sprintf("If %s is stopped by an operator: %s.", r.Master, successorPhrase(r, r.OnShutdown, "ha-promote-on-shutdown"))})
	return append(all, confirms(r)...)
}

// mirroringReasons says how many copies the queue should have, and why.
func mirroringReasons(queue admin.ObjectName, r admin.RingInfo) []Reason {
	say := func(f string, args ...any) []Reason { return []Reason{{Kind: OK, Text: fmt.Sprintf(f, args...)}} }
	if r.Exclusive {
		return say("Queue '%s' is exclusive: it ends with its connection, so no policy mirrors it.", queue.Name)
	}
	if r.Type == "quorum" || r.Type == "stream" {
		return majorityReasons(queue, r)
	}
	switch r.Mode {
	case "":
		reason := Reason{Kind: Warn, Text: fmt.Sprintf("Queue '%s' is not mirrored: %s.", queue.Name,
			policyPhrase(r, "no policy applies to it", "policy '%s' does not set ha-mode"))}
		if r.Policy == "" {
			reason.Cure = &Remedy{Mirror, ctl("set_policy", admin.ObjectName{VHost: queue.VHost, Name: "mirror-" + queue.Name}) + " " +
				Quote("^"+regexp.QuoteMeta(queue.Name)+"$") + ` '{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}' --apply-to queues`}
		}
		return []Reason{reason}
	case "all":
		if r.Policy == "" || r.OwnMode {
			return say("Queue '%s' is mirrored to all nodes: it has the argument x-warren-mirrored.", queue.Name)
		}
		return say("Queue '%s' is mirrored to all nodes: policy '%s' sets ha-mode to all.", queue.Name, r.Policy)
	case "exactly":
		all := say("Queue '%s' has %d copies, the master included: policy '%s' sets ha-mode to exactly.", queue.Name, r.Count, r.Policy)
		if r.Policy == "" || r.OwnMode {
			all = say("Queue '%s' has %d copies, the master included: it has the argument x-warren-copies.", queue.Name, r.Count)
		}
		if n := len(r.Members); r.Status == "running" && n < r.Count {
			has := map[bool]string{true: "has", false: "have"}[n == 1]
			all = append(all, Reason{Kind: Warn, Text: fmt.Sprintf("Only %d of them %s a node to be on.", n, has)})
		}
		return all
	case "nodes":
		return say("Queue '%s' is on the nodes that policy '%s' names: %s.", queue.Name, r.Policy, strings.Join(r.Nodes, ", "))
	}
	return nil
}

// kindOf rates the outcome of losing the master: OK if a mirror takes over and the queue serves on without loss, Warn otherwise.
func kindOf(s admin.Successor) string {
	if s.Node == "" || s.Loss || s.Refuse || s.NoMajority || s.NoService {
		return Warn
	}
	return OK
}

// lossPhrase says how many messages the queue has lost, and how. LossEpoch is the epoch that began with the last promotion that cost
// messages, or 0. Lost is the number of lost messages, and LostMore says that there may be others. Both are valid only if the master has
// answered (LossKnown).
func lossPhrase(r admin.RingInfo) string {
	when, positions := "because a disk could not read them any more", ""
	if r.LossEpoch > 0 && r.Mode == "" {
		when = fmt.Sprintf("when the queue went on from a copy that was not complete (last at the beginning of epoch %d)", r.LossEpoch)
	} else if r.LossEpoch > 0 {
		when = fmt.Sprintf("when a mirror was promoted that was not synchronised (last at the beginning of epoch %d)", r.LossEpoch)
	}
	if r.LostPositions != "" {
		positions = " They stood at positions " + r.LostPositions + "."
	}
	verb := "were lost "
	if awaitsHolders(r) {
		verb = "went missing "
	}
	switch {
	case r.LossEpoch == 0 && r.Lost == 0:
		return "Messages may have been lost: a file was damaged, and it is not known what it held."
	case r.LossKnown && r.LostMore && r.Lost == 0 && !awaitsHolders(r):
		return "Messages may have been lost " + when + ". None is known to be missing, but their number is unknown."
	case !r.LossKnown || r.LostMore && r.Lost == 0:
		return "Messages " + verb + when + "; their number is unknown."
	case r.LostMore:
		return fmt.Sprintf("At least %d messages %s.%s", r.Lost, verb+when, positions)
	case r.Lost == 0:
		return "No message is known to have been lost " + when + "."
	}
	return fmt.Sprintf("%d messages %s.%s", r.Lost, verb+when, positions)
}

// awaitsHolders reports whether the queue may lack messages that a holder can still bring back. A holder is a copy that may have confirmed
// messages which its queue lacks.
func awaitsHolders(r admin.RingInfo) bool {
	lacks := !r.LossKnown || r.Lost > 0 || r.LostMore
	return lacks && slices.ContainsFunc(r.Members, func(m admin.RingMember) bool { return m.Holder })
}

// returnPhrase is a sentence, with a space before it, on how the missing messages come back. It is "" if no holder is left.
func returnPhrase(r admin.RingInfo) string {
	if !awaitsHolders(r) {
		return ""
	}
	var absent, present []string
	for _, m := range r.Members {
		if m.Holder && m.State == "away" {
			absent = append(absent, m.Node)
		} else if m.Holder {
			present = append(present, m.Node)
		}
	}
	if len(absent) > 0 {
		return " Start " + JoinNames(absent) + ": the messages that are on disk there then return by themselves."
	}
	return " The master is fetching those that are on " + JoinNames(present) + "."
}

// policyPhrase returns none for a queue without a policy, and otherwise the format some with the policy's name.
func policyPhrase(r admin.RingInfo, none, some string) string {
	if r.Policy == "" {
		return none
	}
	return fmt.Sprintf(some, r.Policy)
}

// memberPhrase describes the state of one copy. The caller puts the name of its node before the text.
func memberPhrase(r admin.RingInfo, m admin.RingMember) string {
	stands := ""
	if m.Replaces != "" {
		stands = "; it stands in for " + m.Replaces
	}
	if m.Holder {
		stands += "; it is a holder: its copy may have confirmed messages that the queue lacks, and stays until the master has fetched them"
	}
	switch {
	case m.Temporary:
		return standInPhrase(m)
	case m.State == "away":
		replaced := slices.ContainsFunc(r.Members, func(o admin.RingMember) bool { return o.Replaces == m.Node })
		if r.Mode == "exactly" && !replaced && r.Status != "down" { // only a master replaces a mirror
			stands += "; after warren.mirror_replacement_delay a node without a copy takes its place, if there is one"
		}
		return "has a place, but is away: the node is " + m.NodeStatus + "; it comes back with what it has" + stands
	case m.Empty:
		return "has returned without any message of this queue, or with an outdated disk" + stands
	case m.State == "joining" && r.Status == "down" && m.Age > 0:
		return "has a copy, and waits until the queue runs again" + stands
	case m.State == "joining" && m.ExclusionReason != "":
		return "was left out because " + m.ExclusionReason + "; the master tries it again by itself" + stands
	case m.State == "joining":
		return "is assigned a mirror and is about to join" + stands
	case m.Node == r.Master:
		return "is the master" + stands
	case m.Synchronised:
		return "is a synchronised mirror" + stands
	case IsBeingCompared(m):
		return "is a mirror that is being compared with the master" + stands
	}
	cause := ""
	switch {
	case m.Cancelled:
		cause = "; its synchronisation was cancelled, and sync_queue starts it again"
	case m.AutoSync:
		cause = "; the master copies them without being asked"
	case r.ManualSync:
		cause = "; they are copied when someone asks for it, because ha-sync-mode is manual"
	}
	return "is a mirror that is not synchronised: it lacks" + FormatMissing(m, " %s") + " messages from before it joined" + stands + cause
}

// standInPhrase describes a temporary stand-in.
func standInPhrase(m admin.RingMember) string {
	const leaves = "; it leaves when the other mirrors are synchronised"
	switch {
	case m.State == "away":
		return "is a temporary stand-in, but is away: the node is " + m.NodeStatus + leaves
	case m.State == "joining":
		return "is a temporary stand-in outside the ring" + leaves
	case m.Synchronised:
		return "is a temporary stand-in that has all messages" + leaves
	}
	return "is a temporary stand-in: it gives new messages a second disk, and gets no older ones" + leaves
}

// IsBeingCompared reports whether a mirror is unsynchronised only because the master is still comparing their contents, and is not known to lack
// any message. Missing counts the messages that the mirror lacks, and MayLackMore means that it may lack others too.
func IsBeingCompared(m admin.RingMember) bool { return m.Answered && m.Missing == 0 && !m.MayLackMore }

// FormatMissing formats the number of messages that a mirror lacks with the format string text. It returns "" if the number is unknown.
func FormatMissing(m admin.RingMember, text string) string {
	switch {
	case !m.Answered || m.MayLackMore && m.Missing == 0:
		return ""
	case m.MayLackMore:
		return fmt.Sprintf(text, fmt.Sprintf("at least %d", m.Missing))
	}
	return fmt.Sprintf(text, strconv.Itoa(m.Missing))
}

// successorPhrase says what happens when the master's node goes away. key is the policy key that decides whether an unsynchronised mirror
// may be promoted.
func successorPhrase(r admin.RingInfo, s admin.Successor, key string) string {
	mirror := func(m admin.RingMember) bool { return m.State == "up" && m.Node != r.Master }
	switch {
	case s.NoMajority:
		return "the cluster loses its majority, and all nodes pause until enough voters are back"
	case s.Deleted:
		return "the queue is deleted"
	case s.Node == "" && !slices.ContainsFunc(r.Members, mirror):
		return "nobody is promoted, and the queue is down until the node is back (no mirror is running)"
	case s.Node == "":
		return "nobody is promoted, and the queue is down until a node that held everything is back (no synchronised mirror, and " + key +
			" does not allow another)"
	case s.Loss:
		return s.Node + ", the oldest mirror, is promoted though it is not synchronised, and " + lackPhrase(s.Returns) + " (" + key + " is always)"
	}
	promoted := s.Node + ", the oldest synchronised mirror, is promoted; nothing confirmed is lost"
	switch {
	case s.NoService:
		return promoted + ", but no node serves clients, since all others are down or out of service"
	case s.Refuse:
		return promoted + ", but too few synchronised copies are left to confirm a publish"
	}
	return promoted
}

// lackPhrase says what becomes of the messages that a promoted mirror lacks.
func lackPhrase(returns bool) string {
	if returns {
		return "the messages that it lacks are missing until a complete copy is back"
	}
	return "the messages that it lacks are lost"
}

// ctl returns a rabbitmqctl command line about a queue or another object in a virtual host.
func ctl(command string, of admin.ObjectName) string {
	line := "rabbitmqctl " + command
	if of.VHost != "/" {
		line += " -p " + Quote(of.VHost)
	}
	return line + " " + Quote(of.Name)
}

var plain = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// Quote quotes an argument where the shell needs it.
func Quote(text string) string {
	if plain.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
