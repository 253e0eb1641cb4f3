package command

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
	"warren/metadata/parameter"
)

// This file has the commands that list, undelete and destroy the queues and virtual hosts that are kept after their deletion.

// forGoodHelp describes the option --for-good of delete_queue and delete_vhost.
const forGoodHelp = "destroy it at once; otherwise 'undelete' can bring it back, by default for 24 hours"

func listDeletedCommand() command {
	return command{
		name: "list_deleted", tools: readOnlyTools(), group: "Queues", running: true,
		summary: "Lists the deleted queues and virtual hosts that can be undeleted",
		usage:   "[--vhost <vhost>] [--no-table-headers]",
		details: []string{"--vhost", "lists each deleted queue of this virtual host, also those that were deleted with it"},
		banner:  line(func(*call) string { return "Listing deleted queues and virtual hosts ..." }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			all, err := admin.ListDeleted.All(ctx, node, admin.DeletedSelector{VHost: c.text["vhost"]})
			if err != nil {
				return err
			}
			return table(c, all, deletedColumns()...)
		}),
	}
}

func undeleteCommand() command {
	cmd := commandOnDeleted("undelete", "Brings back a deleted queue or virtual host, with its bindings and persistent messages", undelete)
	cmd.reviewed, cmd.flags = true, append(cmd.flags, flag{"accept", 0, flagText})
	cmd.usage += " [--dry-run] [--accept <kind>[:<name>],…]"
	cmd.details = append(cmd.details, "--dry-run", "says what the undeletion would lose, and changes nothing", "--accept", acceptHelp)
	return cmd
}

func forgetDeletedCommand() command {
	return commandOnDeleted("forget_deleted", "Destroys what is kept of a deleted queue or virtual host", forgetDeleted)
}

// commandOnDeleted returns a command that names a deleted queue or virtual host.
func commandOnDeleted(name, summary string, run func(context.Context, *call, Client, admin.DeletedSelector) error) command {
	return command{
		name: name, tools: []string{toolCtl}, group: "Queues", running: true, most: 1, limit: 5 * time.Minute,
		summary: summary, usage: "[<queue>] [--vhost <vhost>] [--id <id>]", flags: []flag{{"id", 0, flagText}},
		details: []string{
			"<queue>", "name of the deleted queue; without it, the command concerns the deleted virtual host that --vhost names",
			"--id", "chooses one of several deletions of that name, as list_deleted shows them",
		},
		check: func(c *call) error {
			_, err := c.deletedChoice()
			_, unreadable := c.accepted()
			return cmp.Or(err, unreadable)
		},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			choice, _ := c.deletedChoice() // check has read it before
			err := run(ctx, c, node, choice)
			if admin.CodeOf(err) == admin.CodeNotFound { // the usual report of that code has no text
				return errorf(exitDataErr, "%s", format.Escape(admin.TextOf(err)))
			}
			return err
		}),
	}
}

// warnOfEarlierDeletions warns, after a deletion for good, that earlier deletions of the same name are still kept. queue is empty for a
// virtual host.
func (c *call) warnOfEarlierDeletions(ctx context.Context, node Client, vhost, queue string) {
	if !c.set["for-good"] {
		return
	}
	scope, name, kind := admin.DeletedSelector{VHost: vhost}, queue, info.DeletedQueue
	if queue == "" {
		scope, name, kind = admin.DeletedSelector{}, vhost, info.DeletedVHost
	}
	kept, _ := admin.ListDeleted.All(ctx, node, scope) // the deletion has succeeded, so a failure here only costs the warning
	if slices.ContainsFunc(kept, func(d info.DeletedObject) bool { return d.Kind == kind && d.Name == name }) {
		c.warn(format.Escape(fmt.Sprintf("an earlier %s named '%s' is still kept; 'rabbitmqctl forget_deleted' destroys it", kind, name)))
	}
}

// removeJobs calls remove, which may end shovels or federation links. It then says which of their queues were deleted with messages, and
// how to get those back.
func (c *call) removeJobs(ctx context.Context, node Client, jobs admin.RemovedJobs, remove func() error) error {
	began := time.Now()
	removesJobs := jobs.Shovel != "" || jobs.Links
	if err := remove(); err != nil || !removesJobs {
		return err
	}
	jobs.Age = time.Since(began)
	kept, _ := admin.AwaitKeptBuffers.All(ctx, node, jobs) // the removal has succeeded, so a failure here only costs the warning
	for _, d := range kept {
		c.warn(format.Escape(fmt.Sprintf("queue '%s' was deleted, and is kept until %s. Messages: %v. "+
			"To undo: rabbitmqctl undelete --vhost %s %s",
			d.Name, d.KeptUntil.UTC().Format(time.RFC3339), orUnknown(d.Messages), why.Quote(d.VHost), why.Quote(d.Name))))
	}
	return nil
}

// clearParameter removes a runtime parameter of a virtual host.
func (c *call) clearParameter(ctx context.Context, node Client, p admin.ParameterName) error {
	jobs := admin.RemovedJobs{VHost: p.VHost, Links: strings.HasPrefix(p.Component, parameter.ComponentUpstream)} // also a set of upstreams
	if p.Component == parameter.ComponentShovel {
		jobs.Shovel = p.Name
	}
	return c.removeJobs(ctx, node, jobs, func() error { return admin.ClearParameter.Do(ctx, node, p) })
}

func forgetDeleted(ctx context.Context, c *call, node Client, choice admin.DeletedSelector) error {
	forgotten, err := admin.ForgetDeleted.All(ctx, node, choice)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("The deleted %s '%s' is destroyed.", forgotten[0].Kind, forgotten[0].Name)
	if len(forgotten) > 1 {
		text = fmt.Sprintf("The %d deleted %ss named '%s' are destroyed.", len(forgotten), forgotten[0].Kind, forgotten[0].Name)
	}
	return c.answer(format.Escape(text), fields{"forgotten": forgotten})
}

func deletedColumns() []column[info.DeletedObject] {
	type d = info.DeletedObject
	return []column[d]{
		knownColumn("kind", func(d d) any { return d.Kind }),
		knownColumn("vhost", func(d d) any { return d.VHost }),
		knownColumn("name", func(d d) any { return d.Name }),
		knownColumn("messages", func(d d) any { return orUnknown(d.Messages) }),
		knownColumn("copies", func(d d) any {
			if d.Copies == nil {
				return nil
			}
			return *d.Copies
		}),
		knownColumn("deleted_at", func(d d) any { return d.DeletedAt.UTC().Format(time.RFC3339) }),
		knownColumn("deleted_by", func(d d) any { return d.DeletedBy }),
		knownColumn("kept_until", func(d d) any { return d.KeptUntil.UTC().Format(time.RFC3339) }),
		knownColumn("id", func(d d) any { return d.ID }),
		knownColumn("cause", func(d d) any { return cmp.Or(d.Cause, info.CauseRequested) }), // a node before 0.9 sends no cause
	}
}

func orUnknown(count *uint64) any {
	if count == nil {
		return "unknown"
	}
	return *count
}

// deletedChoice reads from the command line which deletions the command is about.
func (c *call) deletedChoice() (choice admin.DeletedSelector, err error) {
	vhost, named := c.text["vhost"]
	switch {
	case len(c.args) == 0 && !named, len(c.args) == 1 && c.args[0] == "":
		return choice, &usageError{status: exitUsage, text: "Name a queue, or only a virtual host with --vhost."}
	case len(c.args) == 1:
		choice.Queue = c.args[0]
	}
	choice.VHost = "/"
	if named {
		choice.VHost = vhost
	}
	if id, given := c.text["id"]; given {
		if choice.ID, err = strconv.ParseUint(id, 10, 64); err != nil || choice.ID == 0 {
			return choice, &usageError{status: exitUsage, text: "--id takes a number from the column id of list_deleted."}
		}
	}
	return choice, nil
}

func undelete(ctx context.Context, c *call, node Client, choice admin.DeletedSelector) error {
	u, err := admin.Undelete.Ask(ctx, node, choice)
	if err != nil {
		return err
	}
	for _, warning := range u.Warnings {
		c.warn(format.Escape(warning))
	}
	text := fmt.Sprintf("Queue '%s' in vhost '%s' is back. Messages: %v, bindings: %d.", u.Name, choice.VHost, orUnknown(u.Messages), u.Bindings)
	switch {
	case choice.Queue == "":
		text = fmt.Sprintf("Vhost '%s' is back. Queues: %d, messages: %v, bindings: %d.", u.Name, u.Queues, orUnknown(u.Messages), u.Bindings)
	case u.DelayedFor != "":
		text = fmt.Sprintf("The messages of exchange '%s' in vhost '%s' are back in queue '%s', and are released when they are due. "+
			"Messages: %v.", u.DelayedFor, choice.VHost, u.Name, orUnknown(u.Messages))
	case u.Renamed:
		text = fmt.Sprintf("Queue '%s' in vhost '%s' has been declared again, so the deleted queue is back as '%s'. Messages: %v, bindings given to '%[1]s': %[5]d.",
			choice.Queue, choice.VHost, u.Name, orUnknown(u.Messages), u.Bindings)
	}
	text = format.Escape(text) + whatHasNotReturned(u)
	switch {
	case u.Renamed && u.DelayedFor != "":
		text += "\nDelete that queue when it is empty."
	case u.Renamed && !u.Stream:
		text += "\nTo move its messages over, run:\n  " + c.moveCommand(choice.VHost, u.Name, choice.Queue)
	}
	if len(u.Down) > 0 {
		return errorf(exitUnavailable, "%s\nQueues that are still down: %d. They continue when the nodes of their copies are back; see 'rabbitmqctl why --vhost %s %s'.",
			text, len(u.Down), format.Escape(why.Quote(choice.VHost)), format.Escape(why.Quote(u.Down[0])))
	}
	return c.answer(text, fields{"undeleted": u})
}

// whatHasNotReturned returns the lines about the messages that an undeletion could not bring back. Each begins with a line break.
func whatHasNotReturned(u info.Undeletion) (lines string) {
	if u.Transient != nil && *u.Transient > 0 {
		lines += fmt.Sprintf("\nMessages that have not returned because they were transient: %d.", *u.Transient)
	}
	if u.Missing != nil && *u.Missing > 0 {
		lines += fmt.Sprintf("\nPersistent messages that have expired, were lost with their copies, or were consumed already: %d.", *u.Missing)
	}
	if u.AbsentSeconds > 0 && u.DelayedFor == "" { // a node before 0.9 does not send the time
		absent := time.Duration(math.Ceil(u.AbsentSeconds)) * time.Second
		lines += fmt.Sprintf("\nFor %v, publishes could not reach it, although they may have been confirmed.", absent)
	}
	return lines
}

// moveCommand returns the command line that moves all messages of one queue to another.
func (c *call) moveCommand(vhost, from, to string) string {
	line, source := "warren messages move", why.Quote(from)
	if node, given := c.text["node"]; given {
		line += " -n " + why.Quote(node)
	}
	if strings.HasPrefix(from, "-") {
		source = "-- " + source
	}
	return format.Escape(fmt.Sprintf("%s --vhost %s --to %s --yes %s", line, why.Quote(vhost), why.Quote(to), source))
}
