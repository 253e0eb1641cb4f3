package command

import (
	"context"
	"fmt"
	"time"

	"warren/ctl/admin"
)

// salvageLimit is the timeout of the command salvage. If it is run again, it continues where it stopped.
const salvageLimit = 24 * time.Hour

func quarantineColumns() []column[admin.QuarantineSet] {
	type a = admin.QuarantineSet
	return []column[a]{
		knownColumn("set", func(a a) any { return a.Name }),
		knownColumn("vhost", func(a a) any { return a.VHost }),
		knownColumn("queue", func(a a) any { return a.Queue }),
		knownColumn("messages", func(a a) any { return a.Messages }),
		knownColumn("message_bytes", func(a a) any { return a.Bytes }),
		knownColumn("published", func(a a) any { return a.Published }),
		knownColumn("set_aside", func(a a) any { return time.Unix(a.Time, 0).UTC().Format(time.RFC3339) }),
		knownColumn("reason", func(a a) any { return a.Reason }),
		knownColumn("path", func(a a) any { return a.Path }),
		knownColumn("returns_by_itself", func(a a) any { return a.Owed }),
	}
}

// salvageCommand returns the command that lists and republishes quarantined messages. A node sets such messages aside on disk, in named
// sets, when a copy of a queue has to give them up. RabbitMQ has no such command, because it deletes them.
func salvageCommand() command {
	return command{
		name: "salvage", tools: []string{toolCtl}, group: "Queues",
		summary: "Lists quarantined messages on a node, or publishes them again",
		usage:   "[<set>] [--vhost <vhost>] [--to-queue <queue> | --exchange <exchange> [--routing-key <key>]] [--keep] [--restart] [--allow-overflow]",
		details: []string{
			"<set>", "name of a set, as the command lists it without this argument. A set with returns_by_itself needs no command: " +
				"its node publishes it when the queue has room",
			"--vhost <vhost>", "virtual host to publish to; default: the vhost of the set's queue, or else /",
			"--to-queue <queue>", "queue to publish to; default: the original queue",
			"--exchange <exchange>", "exchange to publish to",
			"--routing-key <key>", "routing key for --exchange; default: each message's own",
			"--keep", "keep the set afterwards",
			"--restart", "start from the first message, even if some were already published",
			"--allow-overflow", "go on although messages are pushed out of a full queue",
		},
		guides: []string{"ha"},
		flags: []flag{
			{"to-queue", 0, flagText}, {"exchange", 0, flagText}, {"routing-key", 0, flagText}, {"keep", 0, flagBool}, {"restart", 0, flagBool},
			{"allow-overflow", 0, flagBool},
		},
		most:    1,
		running: true,
		limit:   salvageLimit,
		check:   checkSalvage,
		banner: func(c *call) []string {
			if len(c.args) == 0 {
				return []string{fmt.Sprintf("Listing set-aside messages on node %s ...", c.node)}
			}
			return []string{fmt.Sprintf("Republishing set %s on node %s ...", c.args[0], c.node)}
		},
		run: withClient(salvage),
	}
}

// checkSalvage refuses options that do not go together.
func checkSalvage(c *call) error {
	_, queue := c.text["to-queue"]
	_, exchange := c.text["exchange"]
	_, key := c.text["routing-key"]
	switch {
	case len(c.args) == 0 && (queue || exchange || key || c.set["keep"] || c.set["restart"] || c.set["allow-overflow"]):
		return badArguments("not enough arguments: which set?")
	case queue && exchange:
		return badArguments("--to-queue and --exchange are mutually exclusive")
	case queue && c.text["to-queue"] == "":
		return badArguments("--to-queue must not be empty; leave it out for the original queue")
	case key && !exchange:
		return badArguments("--routing-key needs --exchange")
	case exchange && c.text["exchange"] == "":
		return badArguments("--exchange must not be empty: --to-queue publishes to a queue")
	}
	return nil
}

func salvage(ctx context.Context, c *call, node Client) error {
	if len(c.args) == 0 {
		sets, err := admin.ListSalvage.All(ctx, node, admin.None{})
		if err != nil {
			return err
		}
		return table(c, sets, quarantineColumns()...)
	}
	done, err := admin.PublishSalvage.Ask(ctx, node, admin.SalvageRequest{
		Set: c.args[0], VHost: c.text["vhost"], Queue: c.text["to-queue"], Exchange: c.text["exchange"], RoutingKey: c.text["routing-key"],
		Keep: c.set["keep"], Restart: c.set["restart"], AllowOverflow: c.set["allow-overflow"],
	})
	if code := admin.CodeOf(err); code == admin.CodeNotFound || code == admin.CodeInUse {
		return errorf(exitUnavailable, "%s", admin.TextOf(err))
	} else if err != nil {
		return err
	}
	text := fmt.Sprintf("%d messages are published to %s and confirmed", done.Published, done.Target)
	if done.Before > 0 {
		text += fmt.Sprintf("; %d were published earlier", done.Before)
	}
	if done.Damage != "" {
		return errorf(exitUnavailable, "%s.\nThe set is kept: parts of it could not be read:\n%s", text, done.Damage)
	}
	if done.Kept {
		return c.message(text + ". The set is kept")
	}
	return c.message(text + ". The set is removed")
}
