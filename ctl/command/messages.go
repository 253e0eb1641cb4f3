package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/backup"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/removed"
)

// This file defines the subcommands of "warren messages" and their flags. They are implemented in messages_search.go, messages_tasks.go,
// messages_park.go, messages_import.go and messages_removed.go.

// messagesCall is one run of a subcommand.
type messagesCall struct {
	*call
	cc             *cli.Context
	queue          string
	conditions     selection.Selection
	removals       *selection.Removals // nil unless the command concerns removed messages
	caveats        selection.Caveats   // what the search through those may have missed
	cluster        *redialingNode
	declaresTarget bool // a move declares its target if that is missing
	recoverable    int  // messages that the queue lacks, and that may still return
	moreAsText     int  // further messages that --text would match, but --body does not; see selection.StepResult
}

// conditionFlags lists the flags that select messages, as pairs of the name in the HTTP API and the help text.
var conditionFlags = [][2]string{
	{"id", "the message with this `ID`; may be repeated"},
	{"message_id", "those whose message_id is `TEXT`"},
	{"correlation_id", "those whose correlation_id is `TEXT`"},
	{"routing_key", "those with this routing `KEY`"},
	{"header", "those with the header `NAME=VALUE`; may be repeated"},
	{"reason", "dead letters whose last `REASON` is rejected, expired, maxlen or delivery_limit"},
	{"source", "dead letters that last died in this `QUEUE`"},
	{"body", "those whose body contains `TEXT`"},
	{"text", "like --body, but also where JSON has escaped the `TEXT`, or AMQP 1.0 has encoded it"},
	{"without", "those that lack this `PROPERTY`: message-id, correlation-id, routing-key or reason"},
	{"older_than", "those that have been in the queue for at least `AGE`, such as 15m or 7d"},
	{"newer_than", "those that have been in the queue for less than `AGE`"},
	{"limit", "only the first `N` of them"},
}

func dashed(name string) string { return strings.ReplaceAll(name, "_", "-") }

func messagesCommand(env Env) *cli.Command {
	once := func(name, usage string) cli.Flag {
		return &cli.GenericFlag{Name: name, Usage: usage, Value: new(singleValueFlag)}
	}
	var selecting []cli.Flag
	for _, f := range conditionFlags {
		selecting = append(selecting, &cli.GenericFlag{Name: dashed(f[0]), Usage: f[1], Value: new(repeatedFlag)})
	}
	formatted := []cli.Flag{&cli.StringFlag{Name: "formatter", Usage: "`FORMAT` of the output: table or json"}}
	changing := []cli.Flag{
		&cli.BoolFlag{Name: "yes", Usage: "do it; without this, only say what would be done"},
		&cli.IntFlag{Name: "rate", Usage: "at most `N` messages a second", DefaultText: "no limit"},
	}
	overflowing := []cli.Flag{&cli.BoolFlag{Name: "allow-overflow", Usage: "go on although the oldest messages are pushed out of a full queue"}}
	ofRemoved := removedFlags()
	vhost := new(singleValueFlag)
	common := append([]cli.Flag{
		&cli.GenericFlag{Name: "vhost", Usage: "the queue's `VHOST` (default: /)", Value: vhost},
		&cli.GenericFlag{Name: "p", Usage: "the same as --vhost `VHOST`", Value: vhost},
		&cli.StringFlag{Name: "node", Usage: "the `NODE` to ask", Aliases: []string{"n"}},
		&cli.BoolFlag{Name: "quiet", Usage: "show no progress"}, &cli.BoolFlag{Name: "q", Hidden: true},
	}, addressFlags()...)
	sub := func(name, usage string, run func(*messagesCall, context.Context) error, flags ...[]cli.Flag) *cli.Command {
		return &cli.Command{
			Name: name, Usage: usage, ArgsUsage: "QUEUE", HideHelpCommand: true, Flags: slices.Concat(append(flags, common)...),
			Action: func(cc *cli.Context) error {
				c := &messagesCall{call: &call{command: &command{name: "messages " + name}, env: env}, cc: cc}
				if err := c.prepare(); err != nil {
					return c.failure(err)
				}
				defer c.cluster.close()
				defer c.sayExtraTextMatches()
				err := run(c, cc.Context)
				return c.failure(cmp.Or(err, c.sayCaveats(&c.caveats)))
			},
		}
	}
	return &cli.Command{
		Name: "messages", Usage: "find, move, delete, export and import the messages of a queue, and replay removed ones",
		Subcommands: []*cli.Command{
			sub("count", "count the selected messages", (*messagesCall).count,
				[]cli.Flag{
					once("by", "count them by `WHAT,…`: reason, source, routing-key, header:NAME, or with --removed also removal or queue"),
				},
				selecting, ofRemoved, formatted),
			sub("list", "list the selected messages, oldest first", (*messagesCall).list, selecting, ofRemoved, formatted),
			sub("show", "show the properties and bodies of the selected messages", (*messagesCall).show, selecting, ofRemoved, formatted),
			sub("move", "move the selected messages to another queue, or dead letters back to theirs", (*messagesCall).move, []cli.Flag{
				once("to", "move them to this `QUEUE`"), &cli.BoolFlag{Name: "back", Usage: "send each dead letter back to the queue in which it died"},
			}, changing, overflowing, selecting, formatted),
			sub("park", "move the selected messages to QUEUE.parked, also if consumers keep taking them", (*messagesCall).park,
				changing, selecting, formatted),
			sub("delete", "delete the selected messages", (*messagesCall).delete,
				[]cli.Flag{&cli.BoolFlag{Name: "for-good", Usage: removalForGoodHelp}}, changing, selecting, formatted),
			sub("replay", "publish removed messages into their queue again", (*messagesCall).replay, ofRemoved, []cli.Flag{
				once("to", "publish them into this `QUEUE` instead"),
				&cli.BoolFlag{Name: "again", Usage: "include those that were replayed before"},
			}, changing, overflowing, selecting, formatted),
			sub("forget", "erase the messages that the queue has removed, and free their disk space", (*messagesCall).forget,
				changing[:1], formatted),
			sub("export", "write the selected messages to standard output, one line of JSON each", (*messagesCall).export,
				selecting, ofRemoved),
			sub("import", "publish the lines of an export from standard input into the queue", (*messagesCall).importLines, overflowing, formatted),
			sub("tasks", "list the moves, deletions and replays of the last hour", (*messagesCall).tasks, formatted),
			sub("cancel", "cancel the running moves, deletions and replays", (*messagesCall).cancel,
				[]cli.Flag{once("task", "only the one with this `ID`")}, formatted),
		},
	}
}

// prepare reads the command line.
func (c *messagesCall) prepare() error {
	cc, shared := c.cc, &backupCall{call: c.call, cc: c.cc}
	if cc.NArg() > 1 && cc.Command.Name == "import" {
		return errImportsStandardInput
	}
	var err error
	if c.removals, err = c.readRemovals(time.Now()); err != nil {
		return err
	}
	// A search through removed messages may cover the whole virtual host. An empty name probably comes from a script's unset variable.
	mayCoverVHost := c.removals != nil && cc.Command.Name != "replay"
	if mayCoverVHost && cc.NArg() == 1 && cc.Args().First() == "" {
		return &cliUsageError{"the queue's name is empty; leave it out to search all queues of the virtual host"}
	}
	namesItsScope := cc.NArg() == 1 || (mayCoverVHost && cc.NArg() == 0)
	forgetsWithoutName := cc.Command.Name == "forget" && cc.Args().First() == ""
	if !namesItsScope || forgetsWithoutName {
		return &cliUsageError{fmt.Sprintf("%s takes one queue; see warren %[1]s --help", c.command.name)}
	}
	if err := shared.refuseEmptyFlags("vhost", "p", "to", "by", "task"); err != nil {
		return err
	}
	for _, f := range conditionFlags {
		values, _ := cc.Generic(dashed(f[0])).(*repeatedFlag)
		if values == nil {
			continue
		}
		if err := c.conditions.SetAll(f[0], *values); err != nil {
			return &cliUsageError{fmt.Sprintf("--%s: %v", dashed(f[0]), err)}
		}
	}
	dial, err := shared.dial()
	c.queue, c.vhost, c.cluster = cc.Args().First(), cmp.Or(cc.String("vhost"), "/"), &redialingNode{dial: dial}
	c.set = map[string]bool{"quiet": cc.Bool("quiet") || cc.Bool("q")}
	if cc.IsSet("node") {
		c.text = map[string]string{"node": cc.String("node")}
	}
	c.format = format.Format(cmp.Or(cc.String("formatter"), "table"))
	if c.format != format.FormatTable && c.format != format.FormatJSON {
		return &cliUsageError{fmt.Sprintf("the formatter %q is not supported; use table or json", c.format)}
	}
	return err
}

func (c *messagesCall) hasCondition() bool {
	return slices.ContainsFunc(conditionFlags, func(f [2]string) bool { return c.cc.IsSet(dashed(f[0])) })
}

// sayExtraTextMatches says which further messages might match.
func (c *messagesCall) sayExtraTextMatches() {
	if c.recoverable > 0 {
		print(c.env.Stderr, fmt.Sprintf("%d more were not examined: the queue lacks them, and another copy may still bring them back.\n",
			c.recoverable))
	}
	if c.moreAsText > 0 {
		print(c.env.Stderr, fmt.Sprintf("%d more would match with --text in place of --body: JSON has escaped the text there, or AMQP 1.0 has encoded it.\n", c.moreAsText))
	}
}

// failure gives an error its exit status.
func (c *messagesCall) failure(err error) error {
	switch {
	case err == nil, errors.As(err, new(*cliUsageError)), errors.As(err, new(*exitError)):
		return err
	case c.cc.Context.Err() != nil:
		return errorf(exitTempFail, "%s was interrupted", c.command.name)
	case errors.As(err, new(*lostNodeError)):
		return errorf(exitTempFail, "%v\nRun the command again; -n names another node.", err)
	case admin.IsUnsupported(err) && c.removals != nil:
		return errorf(exitUnavailable, "the node runs a release before 0.9, and %v", removed.ErrNotStarted)
	case admin.CodeOf(err) == admin.CodeNotFound:
		return errorf(exitDataErr, "%s", format.Escape(admin.TextOf(err)))
	}
	return c.describe(err)
}

// lostNodeError reports a request that got no answer. The node may still have carried it out.
type lostNodeError struct{ error }

// Error implements error.
func (e *lostNodeError) Error() string {
	return "the node has stopped answering (" + e.error.Error() + ")"
}

// redialAfter is the idle time after which a connection is replaced. It is well below the time after which a node closes an idle
// connection.
const redialAfter = 30 * time.Second

// answerLimit is how long a request waits before the node counts as lost. A working node answers sooner, even if it has to give up waiting
// for a queue.
const answerLimit = 150 * time.Second

// redialingNode is a connection that reconnects after a failed request, or after a long pause such as a pager causes.
type redialingNode struct {
	dial backup.Dial
	conn backup.Connection
	used time.Time
}

// Call implements admin.Node.
func (n *redialingNode) Call(ctx context.Context, request string, args any, row func(any) error) error {
	if n.conn == nil || time.Since(n.used) > redialAfter {
		n.close()
		conn, err := n.dial(ctx, "", "")
		if err != nil {
			return err
		}
		n.conn = conn
	}
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	err := n.conn.Call(ctx, request, args, row)
	n.used = time.Now()
	if err != nil {
		n.close()
	}
	if err != nil && !errors.As(err, new(*admin.Error)) && !errors.Is(ctx.Err(), context.Canceled) {
		return &lostNodeError{err}
	}
	return err
}

func (n *redialingNode) close() {
	if n.conn != nil {
		_ = n.conn.Close() // every request has been answered, or has failed
		n.conn = nil
	}
}
