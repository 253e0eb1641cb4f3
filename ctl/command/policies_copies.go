package command

import (
	"context"
	"fmt"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/monitor/doctor"
	"warren/metadata/policy"
)

// warnOfSingleCopies runs after a policy has been set. It warns of messages that still have only one copy, because new mirrors do not
// receive the backlog under manual synchronisation, and says how to copy them. The policy is already set, so the query gets only half of
// the command's remaining time.
func warnOfSingleCopies(ctx context.Context, c *call, node Client, t admin.PolicyTrial) {
	if deadline, limited := ctx.Deadline(); limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	intro := fmt.Sprintf("policy '%s' is set, but ", t.Policy.Name)
	const cause = "Under ha-sync-mode manual, a new mirror gets only new messages. To copy the others, run:"
	single, err := admin.PolicySingleCopies.Ask(ctx, node, t)
	if err != nil {
		if mirrorsManually(t) {
			c.warn(fmt.Sprintf("%sthe messages that still have only one copy could not be counted: %s.\n%s\n  %s",
				intro, whyUncounted(err), cause, syncQueueLine(c, "QUEUE")))
		}
		return
	}
	queues := single.Queues + single.Uncounted
	if queues == 0 {
		return
	}
	lines := []string{intro + describeSingleCopies(single) + ".", cause}
	for _, name := range single.Names {
		lines = append(lines, "  "+syncQueueLine(c, name))
	}
	if more := queues - len(single.Names); more > 0 {
		lines = append(lines, fmt.Sprintf(`Do the same for %s, or add "ha-sync-mode":"automatic" to the policy, which copies all of them.`,
			numberOf(more, "more queue")))
	}
	c.warn(strings.Join(lines, "\n"))
}

// describeSingleCopies words the counts as a clause.
func describeSingleCopies(s admin.SingleCopies) string {
	uncounted := fmt.Sprintf("an unknown number of messages in %s whose master is down or did not answer", numberOf(s.Uncounted, "queue"))
	if s.Queues == 0 {
		return "there is still only one copy of " + uncounted
	}
	text := fmt.Sprintf("there is still only one copy of up to %s in %s", numberOf(s.Messages, "message"), numberOf(s.Queues, "queue"))
	if s.Uncounted > 0 {
		text += ", and of " + uncounted
	}
	return text
}

// mirrorsManually reports whether the policy's own definition asks for mirrors that are synchronised only by sync_queue.
func mirrorsManually(t admin.PolicyTrial) bool {
	definition, err := policy.Parse(string(t.Policy.Definition), t.Operator)
	return err == nil && definition.HA().Mode != "" && definition.HA().SyncMode != "automatic"
}

func whyUncounted(err error) string {
	if admin.IsUnsupported(err) {
		return "the node runs an older version"
	}
	return admin.TextOf(err)
}

// syncQueueLine is the command that synchronises a queue, quoted for a shell.
func syncQueueLine(c *call, queue string) string {
	args := []string{"sync_queue", "-p", c.vhost}
	if strings.HasPrefix(queue, "-") {
		args = append(args, "--")
	}
	return format.Escape(doctor.Command(toolCtl, c.target().Node, append(args, queue)...))
}

// numberOf puts a number before a noun whose plural ends in "s".
func numberOf[N int | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
