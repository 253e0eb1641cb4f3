package command

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"warren/ctl/admin/locate"
	"warren/ctl/server/launch"
	"warren/dataplane/broker/cluster/membership"
	"warren/dataplane/broker/host/datadir"
)

// recoverCommand is "warren recover", which turns a surviving node into a cluster of its own after the majority has been lost for good.
func recoverCommand(env Env, run launch.Run) *cli.Command {
	return &cli.Command{
		Name:  "recover",
		Usage: "make a stopped node a cluster of its own, after the others were lost with their disks",
		Description: "If copies or snapshots of the lost disks exist, however old, first save their messages with " + membership.RescueCommand +
			". Confirmed messages that only the lost nodes had are lost. The command fails if another member with data is reachable, " +
			"or if a majority remains without the --lost nodes. The lost nodes must never start again on their old disks.",
		Flags: append(nodeFlags(),
			&cli.StringSliceFlag{Name: "lost", Usage: "`NODE` that is lost for good; repeat it for each"},
			&cli.BoolFlag{Name: "behind-proxy", Usage: "count a node as gone if its address takes connections and closes them, as its proxy does"},
			&cli.BoolFlag{Name: "dry-run", Usage: "list what would be lost, and change nothing"},
		),
		Action: func(cc *cli.Context) error { return runRecover(cc, env, run) },
	}
}

func runRecover(cc *cli.Context, env Env, run launch.Run) error {
	if cc.Args().Present() { // flags after an argument would be ignored, and one of them may be --dry-run
		return &cliUsageError{fmt.Sprintf("recover takes no arguments, found %q; each lost node needs its own --lost", cc.Args().First())}
	}
	s, err := offlineSettings(cc, env, slog.LevelWarn)
	if err != nil {
		return err
	}
	// A missing cookie is no error here. It is needed to ask reachable members whether they have data, and run reports that.
	if s.Cookie, err = locate.ReadCookie(s.CookieFile); err != nil && !errors.Is(err, os.ErrNotExist) {
		return &exitError{exitUnavailable, "Error: " + err.Error()}
	}
	print(env.Stderr, "Messages that only the lost nodes had are not recovered. If copies of their disks exist, "+
		membership.RescueCommand+" saves them.\n")
	r := &launch.Recovery{Lost: cc.StringSlice("lost"), DryRun: cc.Bool("dry-run"), BehindProxy: cc.Bool("behind-proxy")}
	s.Recover = r
	if err := datadir.AsOwner(s.DataDir, func() error { return run(cc.Context, s) }); err != nil {
		return &exitError{exitUnavailable, "Error: " + err.Error()}
	}
	gone := strings.Join(r.Gone, ", ")
	if r.DryRun {
		print(env.Stdout, recoveryLosses(r, "would be deleted"))
		print(env.Stdout, fmt.Sprintf("%s would become a cluster of its own, without %s. Nothing was changed.\n", s.Node, gone))
		return nil
	}
	print(env.Stderr, recoveryLosses(r, "is deleted when the node starts"))
	print(env.Stdout, fmt.Sprintf("%s is now a cluster of its own, without %s. Start it; then let new nodes join it.\n", s.Node, gone))
	return nil
}

// recoveryLosses returns a line for each queue that a recovery deletes or leaves incomplete, and a line with the totals. deleted is the
// wording for a deleted queue.
func recoveryLosses(r *launch.Recovery, deleted string) string {
	var b strings.Builder
	for _, q := range r.Queues {
		fmt.Fprintf(&b, "Queue '%s' in vhost '%s' %s: it has no copy on this node, or is transient\n", q[1], q[0], deleted)
	}
	down := map[[2]string]bool{}
	for _, q := range r.Down {
		down[q] = true
	}
	for _, q := range r.Incomplete {
		then := "It goes on with the messages that it has"
		if down[q] {
			then = "It is down until you promote it"
		}
		fmt.Fprintf(&b, "Queue '%s' in vhost '%s' may lack confirmed messages: its copy here was not synchronised, "+
			"or its master was promoted without being synchronised. %s\n", q[1], q[0], then)
	}
	fmt.Fprintf(&b, "Queues: %d without a copy here, %d with an incomplete copy, %d with a synchronised copy. "+
		"What the lost nodes did after this node last heard from them is lost, too.\n", len(r.Queues), len(r.Incomplete), r.Complete)
	return b.String()
}
