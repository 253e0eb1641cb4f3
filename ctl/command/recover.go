package command

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"warren/ctl/launch"
	"warren/ctl/locate"
	"warren/dataplane/broker/membership"
)

// recoverCommand is "warren recover": what an operator does when a majority is lost for good.
func recoverCommand(env Env, run launch.Run) *cli.Command {
	return &cli.Command{
		Name:  "recover",
		Usage: "make a stopped node a cluster of its own, after the others were lost with their disks",
		Description: "If copies or snapshots of the lost disks exist, however old, first save their messages with " + membership.RescueCommand +
			". Confirmed messages that only the lost nodes had are lost. The command fails if another member with data is reachable, " +
			"or if a majority remains without the --lost nodes. The lost nodes must never start again on their old disks.",
		Flags: append(nodeFlags(), &cli.StringSliceFlag{Name: "lost", Usage: "`NODE` that is lost for good; repeat it for each"}),
		Action: func(cc *cli.Context) error {
			s, err := serverSettings(cc, env)
			if err != nil {
				return err
			}
			// Without the cookie members that answer cannot be asked whether they have data; Run says so.
			if s.Cookie, err = locate.ReadCookie(s.CookieFile); err != nil && !errors.Is(err, os.ErrNotExist) {
				return &exitError{exitUnavailable, "Error: " + err.Error()}
			}
			print(env.Stderr, "Messages that only the lost nodes had are not recovered. If copies of their disks exist, "+
				membership.RescueCommand+" saves them.\n")
			s.Recover = &launch.Recovery{Lost: cc.StringSlice("lost")}
			if err := run(cc.Context, s); err != nil {
				return &exitError{exitUnavailable, "Error: " + err.Error()}
			}
			for _, q := range s.Recover.Queues {
				print(env.Stderr, fmt.Sprintf("Queue '%s' in vhost '%s' is deleted when the node starts: its only copy was on a lost node\n", q[1], q[0]))
			}
			print(env.Stdout, fmt.Sprintf("%s is now a cluster of its own, without %s. Start it; then let new nodes join it.\n",
				s.Node, strings.Join(s.Recover.Gone, ", ")))
			return nil
		},
	}
}
