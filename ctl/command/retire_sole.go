package command

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/monitor/doctor"
	"warren/dataplane/base/info"
)

// A retirement must not destroy messages that exist only on the leaving nodes. Those of live queues move to other nodes. This file asks the
// same question of the copies that do not move: the kept copies of deleted queues, and quarantined sets.

const discardDeletedHelp = "accept the loss of deleted queues' messages that only the leaving nodes still have"

func (r retirement) discardsDeleted() bool { return r.set["discard-deleted"] || r.set["force"] }

// checkUnmoved is checkQuarantine and checkKept for a node whose queues have moved. It is needed because more can be quarantined or deleted
// meanwhile.
func (r retirement) checkUnmoved(ctx context.Context, there *call, node Client) error {
	if err := r.checkQuarantine(ctx, there, node); err != nil {
		return err
	}
	_, err := r.checkKept(ctx)
	return err
}

// checkQuarantine fails while a node has quarantined messages that somebody may still need.
func (r retirement) checkQuarantine(ctx context.Context, there *call, node Client) error {
	sets, err := admin.ListSalvage.All(ctx, node, admin.None{})
	for _, set := range sets {
		salvage := doctor.Command("rabbitmqctl", there.node, "salvage", set.Name)
		switch {
		case set.AccountedFor, set.OfDeletedQueue && r.discardsDeleted():
		case set.Owed: // the node returns these messages by itself
			return errorf(exitUnavailable, "cannot retire %s: it has yet to give quarantined messages back to their queue; this says what they "+
				"wait for: %s", there.node, doctor.Command("rabbitmqctl", there.node, "why", "-p", set.VHost, set.Queue))
		case set.OfDeletedQueue:
			return errorf(exitUnavailable, "cannot retire %s: it has quarantined %d messages of a queue that was deleted while it was away. They may "+
				"have been consumed since. Accept their loss with --discard-deleted, or publish them again with: %s", there.node, set.Messages, salvage)
		default:
			return errorf(exitUnavailable, "cannot retire %s: it has quarantined messages; delete %s on that node to discard them, or publish them "+
				"again with: %s", there.node, set.Path, salvage)
		}
	}
	return err
}

// checkKept fails if only the leaving nodes keep the messages of a queue that a user has deleted. Otherwise it returns the deleted queues
// that will be lost: those that the broker has deleted by itself, which would block most retirements of a busy cluster, and those whose
// loss the operator has accepted.
func (r retirement) checkKept(ctx context.Context) (lost []info.DeletedObject, err error) {
	lost, err = admin.ListKeptOnlyOn.All(ctx, r.staying, r.leaving)
	if admin.IsUnsupported(err) { // a node before 0.9
		r.warnOfUnchecked([]string{"whether deleted queues lose their last copies; see 'rabbitmqctl list_deleted'"})
		return nil, nil
	}
	requested := slices.DeleteFunc(slices.Clone(lost), func(d info.DeletedObject) bool { return d.Cause != info.CauseRequested })
	if len(requested) == 0 || r.discardsDeleted() {
		return lost, err
	}
	d := requested[0]
	undelete := []string{"undelete", "-p", d.VHost, "--id", fmt.Sprint(d.ID), d.Name}
	return nil, errorf(exitUnavailable, "cannot retire %s: no other node keeps the messages of deleted queues (%d), such as '%s' in vhost '%s'. "+
		"Accept their loss with --discard-deleted, or undelete them first, so that they move: %s", strings.Join(r.leaving, " and "),
		len(requested), format.Escape(d.Name), format.Escape(d.VHost), doctor.Command("rabbitmqctl", r.node, undelete...))
}

// warnOfRemovedMessages says that a leaving node keeps removed messages, which do not move with their queues.
func (r retirement) warnOfRemovedMessages(ctx context.Context, name string, node Client) {
	if status, err := admin.Status.Ask(ctx, node, admin.None{}); err == nil && status.Kept != nil && status.Kept.RemovedMessages > 0 {
		r.warn(fmt.Sprintf("%s keeps %d removed messages; those that no other node keeps cannot be replayed afterwards",
			name, status.Kept.RemovedMessages))
	}
}

// warnOfKeptOnlyOn names the deleted queues whose messages cannot be undeleted without some nodes.
func (c *call) warnOfKeptOnlyOn(lost []info.DeletedObject, nodes ...string) {
	for _, d := range lost[:min(len(lost), maxShownSubjects)] {
		c.warn(format.Escape(fmt.Sprintf("without %s, the messages of the deleted queue '%s' in vhost '%s' cannot be undeleted",
			strings.Join(nodes, " and "), d.Name, d.VHost)))
	}
	if more := len(lost) - maxShownSubjects; more > 0 {
		c.warn(fmt.Sprintf("the same holds for %d more deleted queues", more))
	}
}
