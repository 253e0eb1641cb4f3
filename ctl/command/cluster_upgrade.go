package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren/ctl/admin"
	"warren/ctl/command/localcluster"
	"warren/ctl/monitor/consumerloss"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// upgradeStepLimit bounds each step of "warren cluster upgrade", the rolling upgrade of a local cluster: the checks, and the restart of
// each node.
const upgradeStepLimit = 5 * time.Minute

func clusterUpgradeCommand(env Env, dir cli.Flag) *cli.Command {
	return &cli.Command{
		Name: "upgrade", Usage: "restart the nodes with another binary, one at a time, while clients keep working",
		Flags: []cli.Flag{
			dir, &cli.StringFlag{Name: "binary", Required: true, Usage: "the `PATH` of the warren to run"},
			&cli.BoolFlag{Name: "allow-overflow", Usage: allowOverflowHelp},
			&cli.BoolFlag{Name: "discard-expired", Usage: discardExpiredHelp},
			&cli.BoolFlag{Name: "discard-transient", Usage: "accept the loss of transient messages without a mirror, and of those in temporary queues"},
			&cli.BoolFlag{Name: "force", Usage: "accept every loss, also that of durable auto-delete queues"},
		},
		Action: func(cc *cli.Context) error {
			r, err := openCluster(cc, env)
			if err != nil {
				return err
			}
			if r.Binary, err = filepath.Abs(cc.String("binary")); err != nil {
				return fmt.Errorf("binary: %w", err)
			}
			if info, err := os.Stat(r.Binary); err != nil || info.IsDir() || info.Mode()&0o111 == 0 {
				return &exitError{exitDataErr, fmt.Sprintf("Error: %s is not an executable file", r.Binary)}
			}
			if err := checkUpgrade(cc, r, env); err != nil {
				return err
			}
			return upgradeCluster(cc.Context, r, env)
		},
	}
}

// checkUpgrade refuses an upgrade that would stop the queues, or cost messages.
func checkUpgrade(cc *cli.Context, r *localcluster.Runner, env Env) error {
	plan := consumerloss.Plan{Restarts: true}
	for _, n := range r.Nodes() {
		if _, ok := n.Process(); !ok {
			return fmt.Errorf("%s is not running; start it first: the other nodes serve the queues while one restarts", n.Name)
		}
		plan.Nodes = append(plan.Nodes, n.Name)
	}
	ctx, cancel := context.WithTimeout(cc.Context, upgradeStepLimit)
	defer cancel()
	if err := checkFeatureFlags(ctx, r, env); err != nil {
		return err
	}
	var losses consumerloss.Losses
	err := withNode(ctx, env, r.Nodes()[0], func(node Client) (err error) {
		losses, err = plan.Losses(ctx, node)
		return err
	})
	if err != nil && !cc.Bool("force") {
		return fmt.Errorf("find out what the consumers hold (--force goes on without that): %w", err)
	}
	return acceptLosses(env, "upgrade", losses, cc.Bool)
}

// firstReleaseWithFloor is the first release, as major and minor number, whose nodes join a running cluster only if that cluster has
// reached the floor. The floor is reached once all feature flags of state.FloorRelease, the oldest supported release, are enabled.
var firstReleaseWithFloor = [2]int{0, 8}

// checkFeatureFlags refuses a binary with which the first upgraded node would not come up. That is a binary older than a release whose feature
// flag is enabled, or a binary that needs the floor when the cluster has not reached it.
func checkFeatureFlags(ctx context.Context, r *localcluster.Runner, env Env) error {
	release, known := r.Release(ctx)
	if !known {
		return nil
	}
	var status admin.Cluster
	err := withNode(ctx, env, r.Nodes()[0], func(node Client) (err error) {
		status, err = admin.ClusterStatus.Ask(ctx, node, admin.None{})
		return err
	})
	if err != nil {
		return fmt.Errorf("find out which feature flags are enabled: %w", err)
	}
	var enabled []string
	for _, flag := range status.FeatureFlags {
		if flag.State == "enabled" {
			enabled = append(enabled, flag.Name)
		}
		var since [2]int
		_, err := fmt.Sscanf(flag.Name, "warren_%d_%d", &since[0], &since[1])
		if err == nil && flag.State == "enabled" && slices.Compare(release[:], since[:]) < 0 {
			return errorf(exitUnavailable, "%s is of version %d.%d, and lacks the feature flag %s, which is enabled for good. "+
				"No node was stopped. Name a binary of version %d.%d or later.",
				r.Binary, release[0], release[1], flag.Name, since[0], since[1])
		}
	}
	if slices.Compare(release[:], firstReleaseWithFloor[:]) >= 0 && !state.SupportsFloor(enabled) {
		return errorf(exitUnavailable, "%s joins only a running cluster of version %s or later with the feature flags of that version. No node was stopped. "+
			"Upgrade to %[2]s and run rabbitmqctl enable_feature_flag all, or stop all nodes and start them with the new binary.", r.Binary, state.FloorRelease)
	}
	return nil
}

// upgradeCluster upgrades node by node (design/upgrades.md). It stops at the first node that fails, and the remaining nodes
// run as before.
func upgradeCluster(ctx context.Context, r *localcluster.Runner, env Env) error {
	for _, n := range r.Nodes() {
		if err := upgradeNode(ctx, r, env, n); err != nil {
			return fmt.Errorf("upgrade %s: %w", n.Name, err)
		}
	}
	r.Progress("all nodes run %s; once you no longer need to roll back: %s -n %s enable_feature_flag all",
		r.Binary, localcluster.Tool(r.Binary), r.Nodes()[0].Name)
	return nil
}

// upgradeNode waits until the cluster can do without a node, restarts the node with the new binary while it is drained, and waits until its
// mirrors are synchronised again.
func upgradeNode(ctx context.Context, r *localcluster.Runner, env Env, n localcluster.Node) error {
	ctx, cancel := context.WithTimeout(ctx, upgradeStepLimit)
	defer cancel()
	r.Progress("%s: waiting for a synchronised mirror of each mirrored queue whose master is here", n.Name)
	err := withNode(ctx, env, n, func(node Client) error {
		if err := awaitMajority(ctx, node, n.Name); err != nil {
			return err
		}
		return awaitMirrors(ctx, r.Progress, n.Name, func() ([]admin.QueueName, error) {
			critical, err := admin.CriticalQueues.Ask(ctx, node, admin.None{})
			return critical.Queues, err
		})
	})
	if err != nil {
		return err
	}
	r.Progress("%s: draining", n.Name)
	err = withNode(ctx, env, n, func(node Client) error { return admin.Drain.Do(ctx, node, admin.None{}) })
	if err != nil {
		return err
	}
	if err := r.StopNode(ctx, n); err != nil {
		return err
	}
	if err := r.StartNode(ctx, n); err != nil {
		return fmt.Errorf("%w\nThe nodes after it run as before. If it has ended, start it with 'cluster start-node' "+
			"of the binary that it ran, and end its maintenance with 'rabbitmq-upgrade revive'", err)
	}
	r.Progress("%s: reviving", n.Name)
	err = withNode(ctx, env, n, func(node Client) error { return admin.Revive.Do(ctx, node, admin.None{}) })
	if err != nil {
		return err
	}
	r.Progress("%s: waiting for its mirrors", n.Name)
	return withNode(ctx, env, n, func(node Client) error {
		return awaitMirrors(ctx, r.Progress, n.Name, func() ([]admin.QueueName, error) { return lackingMirrors(ctx, node, n.Name) })
	})
}

// awaitMajority waits until the cluster keeps its majority without the named node. The node that was restarted before it may not have its
// vote back yet.
func awaitMajority(ctx context.Context, node Client, name string) error {
	var costs []string
	err := waitFor(ctx, func() (bool, error) {
		critical, err := admin.CriticalQueues.Ask(ctx, node, admin.None{})
		if err == nil {
			costs = critical.Cluster
		}
		return len(costs) == 0, err
	})
	if err != nil && len(costs) > 0 {
		return fmt.Errorf("if %s were stopped, %s; 'warren doctor' says what to fix", name, joinClauses(costs))
	}
	return err
}

// mirrorWaitNoticeAfter is how long an upgrade waits for mirrors before it names the queues concerned.
const mirrorWaitNoticeAfter = 10 * time.Second

// awaitMirrors waits until no queue lacks a synchronised mirror. It names the queues that take long, because those with manual
// synchronisation may be waiting for the operator.
func awaitMirrors(ctx context.Context, progress func(string, ...any), node string, lacking func() ([]admin.QueueName, error)) error {
	const help = "%s: %s no synchronised mirror: %s. Under ha-sync-mode: manual, run `rabbitmqctl -n %s sync_queue -p VHOST QUEUE`"
	var names string
	late := time.Now().Add(mirrorWaitNoticeAfter)
	err := waitFor(ctx, func() (bool, error) {
		queues, err := lacking()
		if err != nil || len(queues) == 0 {
			return err == nil, err
		}
		names = queueNames(queues)
		if !late.IsZero() && time.Now().After(late) {
			late = time.Time{}
			progress(help, node, "still waiting, since these queues have", names, node)
		}
		return false, nil
	})
	if names != "" && (errors.Is(err, context.DeadlineExceeded) || admin.CodeOf(err) == admin.CodeTimeout) {
		return fmt.Errorf(help+", and begin the upgrade again", node, "time is up, and these queues have", names, node)
	}
	return err
}

// queueNames names the first few queues.
func queueNames(queues []admin.QueueName) string {
	const most = 10
	var names []string
	for _, q := range queues[:min(len(queues), most)] {
		names = append(names, fmt.Sprintf("'%s' in vhost '%s'", q.Name, q.VHost))
	}
	if more := len(queues) - most; more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

func withNode(ctx context.Context, env Env, n localcluster.Node, do func(Client) error) error {
	client, err := env.Dial(ctx, Target{Node: n.Name, Address: n.InternodeAddress(), CookieFile: n.CookieFile})
	if err != nil {
		return err
	}
	return errors.Join(do(client), client.Close())
}

// lackingMirrors returns the queues whose mirror on the named node is not synchronised, or has not rejoined the queue yet. A temporary
// stand-in mirror does not count, since it never receives the backlog.
func lackingMirrors(ctx context.Context, node Client, name string) (lacking []admin.QueueName, err error) {
	vhosts, err := admin.ListVHosts.All(ctx, node, admin.ObjectName{})
	if err != nil {
		return nil, err
	}
	on := func(pids []info.PID) bool {
		for _, p := range pids {
			if p.Node == name {
				return true
			}
		}
		return false
	}
	for _, v := range vhosts {
		err := admin.ListQueues.Each(ctx, node, admin.QueueQuery{VHost: v.Name}, func(q info.Queue) error {
			member := on(q.Mirrors) || slices.Contains(q.Returning, name)
			if member && !on(q.InSync) && !slices.Contains(q.StandIns, name) {
				lacking = append(lacking, admin.QueueName{VHost: v.Name, Name: q.Name})
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return lacking, nil
}
