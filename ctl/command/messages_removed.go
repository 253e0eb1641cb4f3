package command

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/monitor/why"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// This file has what the commands add for removed messages: the options that select them, the subcommands replay and forget of "warren
// messages", and the hints after a purge or a deletion.

// removalForGoodHelp describes the option --for-good of the commands that remove messages from a queue.
const removalForGoodHelp = "erase them, and all that the queue has removed before; otherwise they can be replayed, by default for 24 hours"

func removedFlags() []cli.Flag {
	return []cli.Flag{
		&cli.GenericFlag{
			Name: "removed", Value: new(repeatedFlag),
			Usage: "messages that have left the queue, by `CAUSE,…`: purged, deleted, expired, maxlen, rejected, " +
				"delivery_limit, acknowledged or any",
		},
		&cli.GenericFlag{
			Name: "since", Value: new(singleValueFlag),
			Usage: "those removed at `TIME` or later, such as 14:02, 2027-01-31T14:02:11Z or 15m (ago)",
		},
		&cli.GenericFlag{Name: "until", Value: new(singleValueFlag), Usage: "those removed at `TIME` or earlier"},
	}
}

// readRemovals reads the options that select removed messages. It returns nil if the command concerns the messages in a queue.
func (c *messagesCall) readRemovals(now time.Time) (_ *selection.Removals, err error) {
	cc, of := c.cc, &selection.Removals{}
	if !cc.IsSet("removed") {
		if cc.IsSet("since") || cc.IsSet("until") || cc.Command.Name == "replay" {
			return nil, &cliUsageError{"say with --removed which removed messages you mean, as in --removed purged or --removed any"}
		}
		return nil, nil
	}
	if of.Causes, err = selection.ParseCauses(*cc.Generic("removed").(*repeatedFlag)...); err != nil {
		return nil, &cliUsageError{"--removed: " + err.Error()}
	}
	read := func(name string) (m selection.Moment, err error) {
		if cc.IsSet(name) {
			m, err = selection.ParseLocalMoment(cc.String(name), name == "until", now)
		}
		if err != nil {
			return m, &cliUsageError{fmt.Sprintf("--%s: %v", name, err)}
		}
		return m, nil
	}
	if of.Since, err = read("since"); err != nil {
		return nil, err
	}
	if of.Until, err = read("until"); err != nil {
		return nil, err
	}
	here := clock.Exact(now).Even
	if since, until := of.Since.Resolve(here, nil), of.Until.Resolve(here, nil); until != 0 && since > until {
		text := func(t clock.Even) string { return clock.Real(t).Time().In(now.Location()).Format(time.DateTime) }
		return nil, &cliUsageError{fmt.Sprintf("--since (%s) is later than --until (%s). "+
			"A time without a date is the most recent one, and an age counts back from now; swap the two, add dates, or leave --until out",
			text(since), text(until))}
	}
	return of, nil
}

// sayCaveats prints what a search through removed messages may have missed. The error sets the exit status if that is anything.
func (c *messagesCall) sayCaveats(caveats *selection.Caveats) error {
	var lines []string
	for _, u := range caveats.Unknown {
		lines = append(lines, describeUnknown(u, u.Queue != c.queue || u.OtherQueues > 0 && c.queue == "", time.Now()))
	}
	if caveats.Unreadable > 0 {
		lines = append(lines, fmt.Sprintf("%d messages are damaged on each node that has them, and were not examined.", caveats.Unreadable))
	}
	for _, line := range append(lines, caveats.Notes...) {
		print(c.env.Stderr, format.Escape(line)+"\n")
	}
	if !caveats.IsComplete() {
		return &exitError{status: exitUnavailable}
	}
	return nil
}

// describeUnknown returns a sentence such as "Removals before 09:12:00 are unknown: rabbit3 does not answer."
func describeUnknown(u selection.Unknown, namesQueue bool, now time.Time) string {
	text := "Removals"
	if namesQueue {
		text += fmt.Sprintf(" of '%s'", u.Queue)
	}
	if namesQueue && u.OtherQueues > 0 {
		text += fmt.Sprintf(" and %d more", u.OtherQueues)
	}
	// The end is rounded up, so that a search since that time is complete.
	from, until := selection.LocalText(u.From, now), selection.LocalText(u.Until+1000, now)
	switch {
	case u.From != 0 && u.Until != 0:
		text += fmt.Sprintf(" between %s and %s", from, until)
	case u.From != 0:
		text += " since " + from
	case u.Until != 0:
		text += " before " + until
	}
	return fmt.Sprintf("%s are unknown: %s.", text, u.Reason)
}

func (c *messagesCall) replay(ctx context.Context) error {
	return c.runTask(ctx, &selection.Destination{To: c.cc.String("to")})
}

// forget implements "warren messages forget". The count is only for the operator's information, so its failure does not stop the erasure.
func (c *messagesCall) forget(ctx context.Context) error {
	var tally selection.Tally
	c.removals = &selection.Removals{Causes: backingqueue.AnyCause}
	err := c.search(ctx, selection.Search{}, func(found *selection.StepResult) error {
		tally.Merge(&found.Tally)
		return nil
	})
	c.caveats = selection.Caveats{}
	if err != nil && (!c.cc.Bool("yes") || admin.CodeOf(err) != admin.CodeUnavailable) {
		return err
	}
	count, text := any(tally.Messages), fmt.Sprintf("%d forgotten.\n", tally.Messages)
	if err != nil {
		count, text = nil, "The removed messages are forgotten. Their number is unknown.\n"
	}
	order, forgotten := selection.Forget{VHost: c.vhost, Queue: c.queue, Login: c.login()}, selection.Forgotten{}
	if !c.cc.Bool("yes") {
		text = fmt.Sprintf("%d would be forgotten.\nNothing was changed. Add --yes to do it.\n", tally.Messages)
	} else if forgotten, err = admin.ForgetRemoved.Ask(ctx, c.cluster, order); err != nil {
		return err
	}
	c.sayAbsent(forgotten)
	if c.format == format.FormatJSON {
		return writeJSON(c.env.Stdout, map[string]any{
			"messages": count, "dry_run": !c.cc.Bool("yes"), "absent_nodes": append([]string{}, forgotten.Absent...),
		})
	}
	_, err = fmt.Fprint(c.env.Stdout, text)
	return err
}

// login returns the user who runs the tool.
func (c *call) login() string { return cmp.Or(c.env.Getenv("SUDO_USER"), c.env.Getenv("USER")) }

func (c *call) sayAbsent(f selection.Forgotten) {
	if len(f.Absent) > 0 {
		c.warn(format.Escape("these nodes do not answer, and erase their copies of the messages when they return: " +
			strings.Join(f.Absent, ", ")))
	}
}

// forgetPurged completes a purge with --for-good. A node before 0.9 keeps nothing.
func (c *call) forgetPurged(ctx context.Context, node admin.Node, queue string) error {
	forgotten, err := admin.ForgetRemoved.Ask(ctx, node, selection.Forget{VHost: c.vhost, Queue: queue, Implied: true, Login: c.login()})
	if err != nil && !admin.IsUnsupported(err) {
		return errorf(exitUnavailable, "the queue was purged, but its messages may still be kept (%s). Erase them with:\n  %s",
			format.Escape(admin.TextOf(err)), c.messagesLine("forget", c.vhost, queue, "--yes"))
	}
	c.sayAbsent(forgotten)
	return nil
}

// undoHint returns the lines that say how to undo a purge or a deletion of messages that has just ended, or "" if nothing of it is kept.
func (c *call) undoHint(ctx context.Context, node admin.Node, r admin.RecentRemoval) string {
	queue, cause := r.Queue, r.Cause
	kept, _ := admin.DescribeKept.Ask(ctx, node, r) // the removal has succeeded, so a failure here only costs the hint
	if kept.MissingOn != "" {
		c.warn(format.Escape(fmt.Sprintf("the purge includes the missing messages that were to return from %s. They can be replayed once "+
			"that node is back", kept.MissingOn)))
	}
	if kept.Since == 0 {
		return ""
	}
	options := fmt.Sprintf("--removed %s --since %s", cause, selection.LocalText(kept.Since, time.Now()))
	undo := "To undo: " + c.messagesLine("replay", c.vhost, queue, options) + "\n"
	if kept.Partly {
		return undo + "Only a part of them is kept, because the disks are near their alarm."
	}
	if kept.AtMost > 0 && uint64(kept.AtMost) < r.Messages {
		undo += fmt.Sprintf("Only %d of them are kept, because transient messages are not.\n", kept.AtMost)
	}
	return undo + "No disk space is freed while they are kept. --for-good frees it, and so does: " +
		c.messagesLine("forget", c.vhost, queue, "--yes")
}

// messagesLine returns a command line of "warren messages" for a shell, with the node that this command was given.
func (c *call) messagesLine(subcommand, vhost, queue, options string) string {
	if vhost != "/" {
		options = "-p " + why.Quote(vhost) + " " + options
	}
	if node, given := c.text["node"]; given {
		options = "-n " + why.Quote(node) + " " + options
	}
	if strings.HasPrefix(queue, "-") {
		return format.Escape(fmt.Sprintf("warren messages %s %s -- %s", subcommand, options, why.Quote(queue)))
	}
	return format.Escape(fmt.Sprintf("warren messages %s %s %s", subcommand, why.Quote(queue), options))
}
