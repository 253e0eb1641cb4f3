package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
	"warren/dataplane/mirror"
)

// checkFailingWork finds the queues that have no backlog only because their messages are rejected, dropped or expire.
func (e *examination) checkFailingWork() {
	var rejecting, crashing, dropping, expiring, overflowing subjects
	for _, q := range e.Outlook.Queues {
		f := e.Figures[q.ID]
		if r := f.Rejections; r != nil && r.Unanswered {
			crashing.add(q.Vhost, q.Name, why.DescribeRejections(r, e.Now))
		} else if r != nil {
			rejecting.add(q.Vhost, q.Name, why.DescribeRejections(r, e.Now))
		}
		if f.DroppedLetters != nil {
			dropping.add(q.Vhost, q.Name, "its dead letters "+why.DescribeDroppedLetters(f.DroppedLetters, e.Now))
		}
		if text := why.DescribeExpiry(q, f, e.Now); text != "" {
			expiring.add(q.Vhost, q.Name, text)
		}
		if text := why.DescribePushedOut(q, f); text != "" {
			overflowing.add(q.Vhost, q.Name, text)
		}
	}
	e.addAbout(overflowing, "queue drops nearly all its messages", "queues drop nearly all their messages", admin.Finding{
		Kind: "messages_pushed_out", Severity: admin.SeverityNote,
		Cause: "The queue is at its length limit and has no dead letter exchange, so each new message destroys the oldest one.",
		Remedy: "If the messages are needed, start consumers, raise the limit, or set overflow to reject-publish. " +
			"'warren messages list QUEUE --removed any' finds the persistent ones that are still kept.",
	}, e.whyCommand)
	e.addAbout(expiring, "queue lets its messages expire unread", "queues let their messages expire unread", admin.Finding{
		Kind: "messages_expiring", Severity: admin.SeverityNote,
		Cause: "Nobody has consumed from the queue since its master began, and what expires there is destroyed.",
		Remedy: "If the messages are needed, start a consumer, or give the queue a dead letter exchange. " +
			"'warren messages replay QUEUE --removed expired' brings back the persistent ones that are still kept.",
	}, e.whyCommand)
	e.addAbout(rejecting, "queue gets no work done", "queues get no work done", admin.Finding{
		Kind: "consumers_failing", Severity: admin.SeverityWarning,
		Cause:  "The consumers reject at least nine messages in ten, as after a bad release, or while a service that they need is down.",
		Remedy: "Read the consumers' logs. Until they are fixed, 'rabbitmqctl pause_queue' keeps the messages in their queue.",
	}, e.whyCommand)
	e.addAbout(crashing, "queue gets no work done", "queues get no work done", admin.Finding{
		Kind: "consumers_failing", Severity: admin.SeverityWarning,
		Cause:  "The consumers end, or time out, before they answer. A single message on which they crash can cause that.",
		Remedy: "Read the consumers' logs. If one message keeps coming back, 'rabbitmqctl why' names it, and prints the command that parks it.",
	}, e.whyCommand)
	e.addAbout(dropping, "queue drops its dead letters", "queues drop their dead letters", admin.Finding{
		Kind: "dead_letters_dropped", Severity: admin.SeverityWarning,
		Cause: "The queue has a dead letter exchange, but no queue takes the messages from there, so they are destroyed.",
		Remedy: "Declare and bind the queue that is to take them, or make room in it. " +
			"If they are not wanted, take the dead letter exchange away. " +
			"'warren messages list QUEUE --removed any' finds those that are still kept.",
	}, e.whyCommand)
}

// checkMessagesInDoubt finds the queues that may lack messages which a node has put in quarantine. For example, all nodes of a queue stop,
// and the queue continues from the first copy that is back. A copy that returns later may have further messages (LateMessages), which its
// node quarantines. They do not count as lost, since they are on disk, and many were never confirmed.
func (e *examination) checkMessagesInDoubt() {
	// A queue's messages are owed if a node gives them back by itself, kept if an operator may have to, and gone if no quarantine has them.
	// first is the command to suggest, and untold are the nodes that have not reported their quarantine.
	var owed, kept, gone subjects
	var first string
	untold := e.nodesThat(func(n info.Node) bool { return !e.Reports[n.Name].HasResult(admin.ReportQuarantine) })
	for _, q := range e.Outlook.Queues {
		if q.LateMessages() == 0 {
			continue
		}
		detail, command := fmt.Sprintf("%d possibly confirmed", q.LateMessages()), why.SalvageCommand(q, e.Reports)
		switch owing := why.DescribePendingGiveBack(q, e.Reports); {
		case command != "":
			first = cmp.Or(first, command)
			kept.add(q.Vhost, q.Name, detail+"; "+command)
		case owing != "":
			owed.add(q.Vhost, q.Name, detail+"; "+owing)
		case len(untold) > 0:
			kept.add(q.Vhost, q.Name, detail+"; the quarantine of "+why.JoinNames(untold)+" is unknown")
		default:
			gone.add(q.Vhost, q.Name, detail)
		}
	}
	if first == "" && len(untold) > 0 {
		first = Command("rabbitmqctl", untold[0], "salvage")
	}
	const one, many = "queue lacks messages that were possibly confirmed", "queues lack messages that were possibly confirmed"
	const cause = "A copy has returned with messages that its queue had continued without, and its node has quarantined them."
	e.addAbout(owed, one, many, admin.Finding{
		Kind: "messages_in_doubt", Severity: admin.SeverityWarning, Cause: cause,
		Remedy: "The node gives them back by itself, so only end what it waits for. Consumers may then get some messages twice.",
	}, e.whyCommand)
	e.addAbout(kept, one, many, admin.Finding{
		Kind: "messages_in_doubt", Severity: admin.SeverityWarning, Cause: cause,
		Remedy: "Publish them again, unless their node is away and has yet to give them back. Consumers may then get some twice.",
	}, func(admin.Subject) string { return first })
	e.addAbout(gone, one, many, admin.Finding{
		Kind: "messages_in_doubt", Severity: admin.SeverityNote, Cause: cause,
		Remedy: "No node has them in quarantine any more. A queue keeps this note until it is deleted.",
	}, e.whyCommand)
}

// checkUnconfirmed notes the quarantined messages that only one copy had, and that therefore seem never to have been confirmed. Any killed
// node can leave such messages. They matter only if the other copies' disks were restored from snapshots, which only the operator knows.
func (e *examination) checkUnconfirmed() {
	e.addQuarantined(mirror.WhyUnconfirmed, admin.Finding{
		Kind: "messages_in_doubt", Severity: admin.SeverityNote,
		Cause:  "The other copies lack them, so they were never confirmed or are consumed already, unless those disks were all set back.",
		Remedy: "If disks were restored from snapshots, publish the messages again within seven days. Otherwise nothing is to be done.",
	})
}

// checkOutgrown warns of the messages that a node has quarantined because its disk was from before the cluster grew.
func (e *examination) checkOutgrown() {
	e.addQuarantined(mirror.WhyOutgrown, admin.Finding{
		Kind: "messages_in_doubt", Severity: admin.SeverityWarning,
		Cause:  "The node's disk was set back to a time when it had no cluster, and the node served alone until the others reached it.",
		Remedy: "Publish the messages again, or delete their set. Consumers may get those twice that were in the queue when the disk was copied.",
	})
}

// addQuarantined adds a finding about the quarantined sets that have the given reason, with the command that publishes the first of them.
func (e *examination) addQuarantined(reason string, finding admin.Finding) {
	var ends subjects
	var first string
	for _, node := range slices.Sorted(maps.Keys(e.Reports)) {
		for _, set := range e.Reports[node].Quarantine {
			if set.Reason == reason && (!e.Limited || slices.Contains(e.VHosts, set.VHost)) {
				command := Command("rabbitmqctl", node, "salvage", set.Name)
				first = cmp.Or(first, command)
				ends.add(set.VHost, set.Queue, fmt.Sprintf("%d in quarantine; %s", set.Messages, command))
			}
		}
	}
	e.addAbout(ends, "copy has messages that its queue went on without", "copies have messages that their queues went on without", finding,
		func(admin.Subject) string { return first })
}

// addQuarantineUse adds to the finding about a disk alarm how much quarantine space is used by queues that were deleted while the node was
// away.
func (e *examination) addQuarantineUse(f *admin.Finding) {
	var bytes uint64
	for _, set := range e.Reports[f.Node].Quarantine {
		if set.Reason == mirror.WhyDeleted {
			bytes += uint64(set.Bytes)
		}
	}
	if bytes < 1<<20 {
		return
	}
	f.Cause += " The messages of deleted queues take " + formatSize(bytes) + " in its quarantine."
	f.Remedy = "First delete the folders that the command lists with the reason '" + mirror.WhyDeleted + "'. " + f.Remedy
	f.Command = Command("rabbitmqctl", f.Node, "salvage")
}
