package command

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin/format"
	"warren/ctl/backup/standby"
	"warren/ctl/monitor/why"
)

// This file shows and releases the messages that a standby keeps because its primary has lost, purged or deleted them.

// keptShown is how many queues with kept messages the text of "warren standby status" describes.
const keptShown = 20

// sayKept describes the kept messages, each with the command that restores them. Lost messages come first, and then the newest.
func (c standbyCall) sayKept(s *standby.Status) {
	for _, text := range s.RecentlyGivenUp() {
		c.printInfo("Warning: %s", text)
	}
	if len(s.Kept) == 0 {
		return
	}
	var losses, removals []standby.KeptQueue
	for _, k := range slices.Backward(s.Kept) {
		if k.IsLoss() {
			losses = append(losses, k)
		} else {
			removals = append(removals, k)
		}
	}
	dir := why.Quote(c.cc.Args().First())
	for _, k := range slices.Concat(losses, removals)[:min(len(s.Kept), keptShown)] {
		level, until := "Warning", "they are released"
		if !k.IsLoss() {
			level, until = "Note", k.Until.UTC().Format(time.RFC3339)
		}
		c.printInfo("%s: the standby keeps %s (cut of %s), until %s. To restore them:", level, k, k.Moment.UTC().Format(time.RFC3339), until)
		c.printInfo("  %s", format.Escape(fmt.Sprintf("warren backup restore %s %s --id %s --vhost %s --queue %s --if-not-empty append",
			dir, restoreWay(s), k.Backup, why.Quote(k.VHost), why.Quote(k.Name.Name))))
	}
	if len(s.Kept) > keptShown {
		c.printInfo("Note: --formatter json lists %d more", len(s.Kept)-keptShown)
	}
	c.printInfo("A take-over brings none of the kept messages. To remove them: warren standby release %s --id ID, or --all", dir)
}

// restoreWay returns the options with which a restore reaches the cluster that serves: the follower's own, or the name of the node that has
// taken over.
func restoreWay(s *standby.Status) string {
	if t := s.Takeover; t != nil && t.Done {
		return "-n " + why.Quote(t.Target.Node)
	}
	var options []string
	for _, name := range slices.Sorted(maps.Keys(s.Source)) {
		options = append(options, fmt.Sprintf("--%s=%s", name, why.Quote(s.Source[name])))
	}
	return strings.Join(options, " ")
}

// keptFields returns the kept messages for --formatter json.
func keptFields(kept []standby.KeptQueue) []map[string]any {
	rows := []map[string]any{}
	for _, k := range kept {
		row := map[string]any{
			"backup": k.Backup, "moment": k.Moment.UTC(), "vhost": k.VHost, "queue": k.Name.Name, "cause": k.Cause, "messages": k.Messages,
			"until": nil,
		}
		if !k.Until.IsZero() {
			row["until"] = k.Until.UTC().Truncate(time.Second)
		}
		rows = append(rows, row)
	}
	return rows
}

// release implements "warren standby release".
func (c standbyCall) release(ctx context.Context) error {
	if err := c.refuseEmptyFlags("id"); err != nil {
		return err
	}
	if c.cc.IsSet("id") == c.cc.Bool("all") {
		return &cliUsageError{"standby release needs either --id ID or --all; warren standby status shows the IDs"}
	}
	released, err := standby.Release(ctx, c.cc.Args().First(), c.cc.String("id"))
	for _, k := range released {
		c.printInfo("Removed %s", k)
	}
	if err == nil && len(released) == 0 {
		c.printInfo("The standby keeps no messages; nothing was removed")
	}
	return err
}
