package command

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/standby"
	"warren/dataplane/broker/config"
	"warren/metadata/state"
)

// This file defines the subcommands of "warren standby"; their output is in standby_output.go. A follower keeps copying the primary cluster
// into a directory as cuts, which are snapshots of all queues. "promote" restores a cut into an empty cluster, which takes over.

// standbyCall is one run of a subcommand.
type standbyCall struct{ *backupCall }

func standbyCommand(env Env) *cli.Command {
	ofNode := func(usage string, more ...cli.Flag) []cli.Flag {
		return slices.Concat([]cli.Flag{&cli.StringFlag{Name: "node", Aliases: []string{"n"}, Usage: usage}}, addressFlags(), more)
	}
	mapNode := &cli.StringFlag{Name: "map-node", Usage: "`OLD=NEW,…` replaces node names in policies at the take-over"}
	quiet := &cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "show no progress"}
	sub := func(name, args, usage string, run func(standbyCall, context.Context) error, flags ...cli.Flag) *cli.Command {
		return &cli.Command{Name: name, Usage: usage, ArgsUsage: args, HideHelpCommand: true, Flags: flags, Action: func(cc *cli.Context) error {
			c := standbyCall{&backupCall{call: &call{command: &command{name: "standby " + name}, env: env}, cc: cc}}
			if n := len(strings.Fields(args)); cc.NArg() != n || slices.Contains(cc.Args().Slice(), "") {
				return &cliUsageError{fmt.Sprintf("standby %s takes %s directory; see warren standby %[1]s --help", name, []string{"no", "one"}[n])}
			}
			if err := c.refuseEmptyFlags("node", "address", "cookie-file", "primary-cookie-file"); err != nil {
				return err
			}
			return c.failure(run(c, cc.Context))
		}}
	}
	return &cli.Command{
		Name: "standby", Usage: "keep a second site seconds behind the cluster, and let it take over",
		Subcommands: []*cli.Command{
			sub("follow", "DIR", "keep DIR up to date with the primary, until it is stopped", standbyCall.follow, ofNode(
				"the `NODE` of the primary to ask first", mapNode, quiet,
				&cli.StringFlag{Name: "max-rate", Usage: "copy at most `BYTES` per second, such as 50MB"},
				&cli.StringFlag{Name: "max-kept", Usage: "keep at most `BYTES` of lost, purged and deleted messages (default: a share of the free space)"},
				&cli.DurationFlag{Name: "interval", Usage: "`TIME` from one cut to the next, from 1s to 1m", Value: standby.DefaultInterval})...),
			sub("status", "DIR", "show the age of the last complete cut, and what a take-over would bring", standbyCall.status,
				&cli.StringFlag{Name: "formatter", Usage: "json"}),
			sub("promote", "DIR", "let an empty cluster take over; a planned switch if the primary answers", standbyCall.promote, ofNode(
				"a `NODE` of the empty cluster", mapNode, quiet,
				&cli.StringFlag{Name: "primary-cookie-file", Usage: "`FILE` with the cookie of the primary (default: the follower's)"},
				&cli.BoolFlag{Name: "force", Usage: "go on if the primary does not answer, or the new cluster cannot take everything"},
				&cli.BoolFlag{Name: "partial", Usage: "take the newest cut although it lacks queues that are down"},
				&cli.BoolFlag{Name: "complete", Usage: "with --force, take the last complete cut although a partial one has newer messages"},
				&cli.BoolFlag{Name: "discard-transient", Usage: "leave the messages of queues that are not durable behind"},
				&cli.BoolFlag{Name: "discard-expired", Usage: discardExpiredHelp + ", or that expire during the pause"},
				&cli.BoolFlag{Name: "dry-run", Usage: "check both clusters and the cut, and seal nothing"})...),
			sub("release", "DIR", "remove lost, purged or deleted messages that DIR keeps", standbyCall.release,
				&cli.GenericFlag{Name: "id", Usage: "the `ID` that standby status shows for the messages", Value: new(singleValueFlag)},
				&cli.BoolFlag{Name: "all", Usage: "remove all kept messages"}),
			sub("unseal", "", "remove the seal of a cluster, so that it serves again", standbyCall.unseal, ofNode("a `NODE` of the cluster")...),
		},
	}
}

// failure gives an error its exit status.
func (c standbyCall) failure(err error) error {
	text := fmt.Sprint(err)
	if refused := (*admin.Error)(nil); errors.As(err, &refused) {
		text = strings.Replace(text, refused.Error(), refused.Text, 1)
	}
	switch {
	case errors.As(err, new(*standby.UnfinishedError)):
		status := exitUnavailable
		if c.cc.Context.Err() != nil {
			status, text = exitTempFail, "standby promote was interrupted"
		}
		return errorf(status, "%s\n%s", text, unfinishedTakeover)
	case errors.Is(err, standby.ErrNoStandby), errors.Is(err, archive.ErrNotKept):
		return errorf(exitDataErr, "%v", err)
	case errors.Is(err, backup.ErrOtherCluster), admin.CodeOf(err) == admin.CodeRefused:
		return errorf(exitUnavailable, "%s", text)
	}
	return c.backupCall.failure(err)
}

// nodeMap parses --map-node. It returns nil if the flag is not given, so that the map stored in the directory stays.
func (c standbyCall) nodeMap() (map[string]string, error) {
	if !c.cc.IsSet("map-node") {
		return nil, nil
	}
	parsed, err := config.ParseNodeMap(c.cc.String("map-node"))
	if err != nil {
		return nil, &cliUsageError{fmt.Sprintf("--map-node: %v", err)}
	}
	return maps.Collect(maps.All(parsed)), nil
}

// source returns the options for reaching the primary (way, by option name), with an explicit node name and absolute paths so that they
// also work from another shell. If the command line has none, it returns those stored in the directory.
func (c standbyCall) source(path string) (way map[string]string, err error) {
	way = c.connectionOptions()
	if r, err := standby.Read(path); err == nil && len(way) == 0 {
		return r.Source, nil
	}
	if _, err := c.dialWith(way); err != nil { // called only to resolve the options for c.target
		return nil, err
	}
	if t := c.target(); !t.Unnamed { // Unnamed: only an address was given
		way["node"] = t.Node
	}
	for name, value := range way {
		if strings.HasSuffix(name, "file") && err == nil {
			way[name], err = filepath.Abs(value)
		}
	}
	return way, err
}

// follow implements "warren standby follow", which keeps copying the primary into the directory until ctx ends.
func (c standbyCall) follow(ctx context.Context) error {
	path, err := filepath.Abs(c.cc.Args().First())
	if err != nil {
		return err
	}
	progress := c.showProgress("messages")
	host, err := c.env.Hostname()
	if err != nil {
		return fmt.Errorf("find the name of this host: %w", err)
	}
	o := standby.FollowOptions{Name: host + ":" + path, Interval: c.cc.Duration("interval")}
	if o.Interval < time.Second || o.Interval > time.Minute {
		return &cliUsageError{"--interval is from 1s to 1m; for less frequent copies use warren backup create"}
	}
	if o.Meter, err = c.meter(progress); err != nil {
		return err
	}
	if c.cc.IsSet("max-kept") {
		limit, err := config.ParseBytes(c.cc.String("max-kept"))
		if err != nil {
			return &cliUsageError{fmt.Sprintf("--max-kept: %v", err)}
		}
		o.MaxKept = new(int64(min(limit, math.MaxInt64)))
	}
	said := 0
	o.Version, o.Print = Version, func(text string) {
		progress.end()
		said++
		progress.quiet = progress.quiet || said > 1 // show progress only in the first round, which is the long one
		c.printInfo("%s %s", time.Now().UTC().Format(time.RFC3339), text)
	}
	if o.MapNodes, err = c.nodeMap(); err != nil {
		return err
	}
	if o.Source, err = c.source(path); err != nil {
		return err
	}
	if o.Dial, err = c.dialWith(o.Source); err != nil {
		return err
	}
	return standby.Follow(ctx, path, o)
}

// promote implements "warren standby promote". It fails after a finished take-over if messages were lost or dropped in it.
func (c standbyCall) promote(ctx context.Context) error {
	path, progress := c.cc.Args().First(), c.showProgress("messages")
	r, err := standby.Read(path)
	if err != nil {
		return err
	}
	o := standby.PromoteOptions{
		Version: Version, Force: c.cc.Bool("force"), Partial: c.cc.Bool("partial"), DryRun: c.cc.Bool("dry-run"),
		Complete: c.cc.Bool("complete"), DiscardTransient: c.cc.Bool("discard-transient"), DiscardExpired: c.cc.Bool("discard-expired"),
		Print: func(text string) { c.printInfo("%s", text) },
		Restore: backup.RestoreOptions{Meter: backup.Meter{Progress: progress.show}, OnWaiting: progress.waiting, Report: func(r *backup.RestoreResult) {
			progress.end()
			c.sayAccount(r, "restored")
		}},
	}
	if o.Partial && o.Complete {
		return &cliUsageError{"a take-over has one cut: give either --partial or --complete"}
	}
	if o.Restore.MapNodes, err = c.nodeMap(); err != nil {
		return err
	}
	source := maps.Collect(maps.All(r.Source))
	if file := c.cc.String("primary-cookie-file"); file != "" {
		source["cookie-file"] = file
	}
	if o.Primary, err = c.dialWith(source); err != nil {
		return err
	}
	if o.Target, err = c.dial(); err != nil {
		return err
	}
	t, err := standby.Promote(ctx, path, o)
	progress.end()
	if err != nil {
		return err
	}
	if o.DryRun {
		c.printInfo("The cluster of %s can take over, from a cut that is %s old", t.Target.Node, admin.FormatDuration(t.Cut.Age()))
		c.sayTakeoverEstimate(t.Cut)
		return nil
	}
	now, err := standby.ReadStatus(path)
	c.sayTakenOver(t, err == nil && now.Following)
	if len(t.Losses)+len(t.Drops) > 0 {
		return errorf(exitDataErr, "%s\nThe take-over is finished without that", strings.Join(slices.Concat(t.Losses, t.Drops), "\n"))
	}
	return nil
}

// unseal removes a cluster's seal, and warns of the consequences, which depend on why it was sealed. SealLeaving marks the primary of a
// planned switch, and SealFilling the new cluster while the take-over restores the messages into it.
func (c standbyCall) unseal(ctx context.Context) error {
	dial, err := c.dial()
	if err != nil {
		return err
	}
	was, err := standby.Unseal(ctx, dial)
	if err != nil {
		return err
	}
	switch was.Role {
	case "":
		c.printInfo("The cluster has no seal; nothing was changed")
		return nil
	case state.SealLeaving:
		c.printInfo("Note: this gives the switch up. Empty the cluster of %s before the next one", was.PartnerNode)
	case state.SealFilling:
		c.printInfo("Warning: its take-over was not finished, so it may lack messages, and the cluster of %s may serve as well", was.PartnerNode)
	default:
		c.printInfo("Warning: %s. If that still runs, both sites serve, and deliver the same messages", was.Reason())
	}
	c.printInfo("The seal is removed, and the cluster serves")
	return nil
}
