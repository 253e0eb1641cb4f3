package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/metadata/state"
)

// This file implements alter_queue, which changes the arguments, the type or the durability of queues in place. The node first returns a
// plan for each queue: its settings before and after, with warnings and refusals. An altered queue still accepts its former declarations,
// so that old clients keep working, until alter_queue --finish.

// progressInterval is how often the progress of altering many queues is printed where there is no terminal to draw it on.
const progressInterval = 5 * time.Second

func alterQueueCommand() command {
	return command{
		name: "alter_queue", tools: []string{toolCtl}, group: "Queues",
		summary: "Changes the arguments, the type or the durability of a queue in place",
		usage: "[--vhost <vhost>] <queue> | --pattern <pattern> [--set <key>=<value>] [--unset <key>] [--type <classic | quorum>] " +
			"[--durable] [--finish] [--dry-run] [--accept <kind>[:<name>],…] [--allow-overflow] [--force]",
		details: []string{
			"<queue>", "Queue name",
			"--pattern", "alters all queues whose names match this regular expression, after checking them all",
			"--set", "gives the queue an argument, such as x-max-priority=5; may be repeated",
			"--unset", "removes an argument; may be repeated",
			"--type", "turns the queue into a classic or a quorum queue",
			"--durable", "makes a transient queue durable",
			"--finish", "refuses the former declarations from now on; until then, clients may declare the queue in the old or the new way",
			"--dry-run", "prints the effective settings before and after, and changes nothing",
			"--accept", acceptHelp,
			"--allow-overflow", "the same as --accept drops",
			"--force", "the same as --accept deletes,copies,routes",
		},
		flags: []flag{
			{"pattern", 0, flagText}, {"set", 0, flagText}, {"unset", 0, flagText}, {"type", 0, flagText}, {"durable", 0, flagBool},
			{"finish", 0, flagBool}, {"accept", 0, flagText}, {"allow-overflow", 0, flagBool}, {"force", 0, flagBool},
		},
		most: 1, running: true, dryRun: true, limit: time.Hour,
		check: func(c *call) error {
			_, err := c.alteration()
			return err
		},
		run: withClient(alterQueues),
	}
}

// alteration reads the request from the command line.
func (c *call) alteration() (admin.AlterRequest, error) {
	a := admin.AlterRequest{
		VHost: c.vhost, Unset: c.lists["unset"], Durable: c.set["durable"], Finish: c.set["finish"], Force: c.set["force"],
		AllowOverflow: c.set["allow-overflow"],
	}
	a.Matching = c.text["pattern"]
	if len(c.lists["pattern"]) > 1 {
		return a, &usageError{status: exitUsage, text: "Give one --pattern; join several with |."}
	}
	if named := len(c.args) == 1; named == (a.Matching != "") {
		return a, &usageError{status: exitUsage, text: "Name one queue, or give a --pattern that is not empty."}
	} else if named {
		a.Name = c.args[0]
	}
	assignments := c.lists["set"]
	if t, given := c.text["type"]; given {
		assignments = append(slices.Clip(assignments), state.ArgQueueType+"="+t)
	}
	arguments := door.Table{}
	for _, assignment := range assignments {
		key, value, ok := strings.Cut(assignment, "=")
		if _, twice := arguments[key]; !ok || key == "" || twice {
			return a, &usageError{status: exitUsage, text: "--set takes <key>=<value>, and each key once: " + format.Escape(assignment)}
		}
		arguments[key] = declare.ParseArgument(key, value)
	}
	if len(arguments)+len(a.Unset) == 0 && !a.Durable && !a.Finish {
		return a, &usageError{status: exitUsage, text: "Say what to change, with --set, --unset, --type, --durable or --finish."}
	}
	var err error
	a.Set = arguments.Describe()
	a.Accept, err = c.accepted()
	return a, err
}

// alterQueues plans the alteration for all chosen queues, and carries it out only if none of them is refused.
func alterQueues(ctx context.Context, c *call, node Client) error {
	a, _ := c.alteration() // check has read it before
	plans, err := admin.PlanAlterations.All(ctx, node, a)
	switch {
	case err != nil && a.Matching == "":
		return noQueue(c, err)
	case err != nil:
		return err
	case len(plans) == 0:
		return errorf(exitUnavailable, "no queue in vhost '%s' that can be altered matches '%s'", c.vhost, a.Matching)
	}
	var effects []info.Effect
	for _, plan := range plans {
		effects = append(effects, plan.Effects...)
	}
	effects = info.MergeEffects(effects)
	dryRun, refused := c.set["dry-run"], refusalsOf(plans)+lossesText(a.Accepted().Unaccepted(effects))
	for _, plan := range plans {
		if dryRun || (a.Matching == "" && refused == "") {
			c.printInfo("%s", settingsText(c.vhost, plan))
		}
		for _, warning := range plan.WithoutSentencesOfEffects().Warnings {
			c.warn(format.Escape(fmt.Sprintf("queue '%s': %s", plan.Queue, warning)))
		}
	}
	if refused != "" {
		for _, note := range admin.Sentences(slices.DeleteFunc(effects, func(e info.Effect) bool { return e.Kind.IsLoss() }), info.Effect.Advice) {
			c.warn(format.Escape(note))
		}
		return errorf(exitDataErr, "nothing was changed:%s", refused)
	}
	if !dryRun {
		err = c.carryOutAlterations(ctx, node, a, len(plans))
	}
	if err != nil {
		return err
	}
	c.warnOfEffects(effects)
	if c.format.Machine() {
		return c.printJSON(fields{"result": "ok", "dry_run": dryRun, "queues": plans})
	}
	c.printInfo("%s", alterationSummary(plans, a.Finish, dryRun))
	return nil
}

// refusalsOf returns a line for each refusal in the plans that no consent can overrule, each after a line break.
func refusalsOf(plans []info.AlterationPlan) (lines string) {
	var b strings.Builder
	for _, plan := range plans {
		for _, refusal := range plan.WithoutSentencesOfEffects().Refusals {
			b.WriteString("\n" + format.Escape(fmt.Sprintf("queue '%s': %s", plan.Queue, refusal)))
		}
	}
	return b.String()
}

// carryOutAlterations has the node alter the queues that were planned, and shows its progress.
func (c *call) carryOutAlterations(ctx context.Context, node Client, a admin.AlterRequest, planned int) error {
	display, began := c.progress(), time.Now()
	defer display.end()
	done, printed := 0, began
	err := admin.AlterQueues.Each(ctx, node, a, func(info.AlterationPlan) error {
		done++
		rate := float64(done) / time.Since(began).Seconds()
		line := bar("queues", uint64(done), uint64(planned), rate, time.Duration(float64(planned-done)/rate*float64(time.Second)))
		if display.w != nil {
			display.draw(line)
		} else if time.Since(printed) >= progressInterval {
			printed = time.Now()
			c.printInfo("%s", line)
		}
		return nil
	})
	if err != nil && a.Matching != "" {
		c.warn(fmt.Sprintf("%d of %d queues are done; repeat the command to alter the rest", done, planned))
	}
	return err
}

// settingsText is a table of a queue's effective settings before and after, in which a star marks those that change.
func settingsText(vhost string, plan info.AlterationPlan) string {
	var b strings.Builder
	b.WriteString(format.Escape(fmt.Sprintf("Queue '%s' in vhost '%s':", plan.Queue, vhost)) + "\n")
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	if len(plan.Settings) > 0 {
		fmt.Fprintln(table, " \tsetting\tbefore\tafter")
	}
	for _, s := range plan.Settings {
		mark := " "
		if s.Before != s.After {
			mark = "*"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", mark, s.Name, format.Escape(cmp.Or(s.Before, "-")), format.Escape(cmp.Or(s.After, "-")))
	}
	_ = table.Flush() // a strings.Builder does not fail
	return strings.TrimSuffix(b.String(), "\n")
}

// alterationSummary is the last line of the command's output.
func alterationSummary(plans []info.AlterationPlan, finish, dryRun bool) string {
	changed, tolerant := 0, false
	for _, plan := range plans {
		if plan.Changes {
			changed++
			tolerant = tolerant || plan.FormerDeclarations > 0 // the queue still admits former declarations
		}
	}
	count := fmt.Sprintf("%d of %d queues", changed, len(plans))
	if len(plans) == 1 {
		count = "the queue"
	}
	switch {
	case changed == 0 && finish:
		return "There are no former declarations, so nothing changes."
	case changed == 0:
		return "Everything is as asked already, so nothing changes."
	case dryRun:
		return fmt.Sprintf("This would alter %s. Nothing was changed, because of --dry-run.", count)
	case finish:
		return fmt.Sprintf("Ended the former declarations of %s. They are refused from now on.", count)
	case tolerant:
		return fmt.Sprintf("Altered %s. Clients may declare in the former or the new way, until alter_queue --finish.", count)
	}
	return fmt.Sprintf("Altered %s.", count)
}
