package command

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"

	"github.com/urfave/cli/v2"

	"warren/ctl/admin"
	"warren/ctl/command/internal/kubernetes"
)

// This file has the commands that a Kubernetes pod runs: fill-secret before its start, check_ready as its readiness probe, and
// await_safe_stop before its stop.

func fillSecretCommand(env Env) *cli.Command {
	return &cli.Command{
		Name: "fill-secret", ArgsUsage: "SECRET",
		Usage: "in a pod of the Helm chart, give its Kubernetes secret a random cookie and password if it lacks them",
		Action: func(cc *cli.Context) error {
			if cc.NArg() != 1 {
				return &cliUsageError{"fill-secret takes the name of a secret"}
			}
			return fillSecret(cc.Context, cc.Args().First(), env)
		},
	}
}

func fillSecret(ctx context.Context, name string, env Env) error {
	if env.Getenv(cookieVariable) != "" && env.Getenv("RABBITMQ_DEFAULT_PASS") != "" {
		return nil // the secret is filled, so only the first start needs the API server
	}
	node, err := defaultNode(env)
	if err != nil {
		return err
	}
	secret, err := kubernetes.SecretOfPod(name, env.Getenv)
	if err != nil {
		return err
	}
	// Reuse the cookie on the volume, if any: a new one would cut this node off from the nodes that are still running.
	cookie, _ := volumeCookie(node, env)
	added, err := secret.Fill(ctx, map[string][]byte{"cookie": cookie, "password": nil})
	if err != nil {
		return fmt.Errorf("fill the secret %s: %w; if pods may not use the API server, set auth.existingSecret", name, err)
	}
	for _, key := range added {
		print(env.Stdout, fmt.Sprintf("The secret %s has a %s now.\n", name, key))
		if key == "password" && len(cookie) > 0 {
			print(env.Stderr, "Warning: this volume has been used before, and its users keep their old passwords; "+
				"'rabbitmqctl change_password' sets the new one\n")
		}
	}
	return nil
}

func checkReadyCommand() command {
	return diagnosticCommand("check_ready", "Fails unless the node is in service and, since its start, has got the copies that running masters send it",
		timeoutUsage, "Checking if node %s is ready ...", func(ctx context.Context, c *call, node Client) error {
			service, err := admin.InService.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			if !service.InService {
				return c.outOfService(service)
			}
			awaited, err := admin.AwaitedCopies.All(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			if len(awaited) > 0 {
				return c.failCheck(fmt.Sprintf("Error:\nNode %s is still copying queues (%d), such as '%s' in vhost '%s'",
					c.node, len(awaited), awaited[0].Name, awaited[0].VHost))
			}
			return c.result(fmt.Sprintf("Node %s is ready", c.node))
		})
}

func awaitSafeStopCommand() command {
	return command{
		name: "await_safe_stop", tools: []string{toolUpgrade}, group: "Upgrade",
		summary: "Waits until await_online_quorum_plus_one and await_online_synchronized_mirror both pass",
		usage:   "[--in-pod] [--timeout <timeout>]",
		details: []string{"--in-pod", "stop waiting when the Kubernetes service in the node's name is deleted, as at an uninstall"},
		flags:   []flag{{"in-pod", 0, flagBool}},
		guides:  []string{"upgrade"},
		limit:   awaitMirrorLimit,
		running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf("Will wait for %d seconds until the cluster can do without node %s ...", int64(c.timeout.Seconds()), c.node)
		}),
		run: awaitSafeStop,
	}
}

var errUninstalled = errors.New("the nodes' service is deleted")

// awaitSafeStop waits until the cluster can do without the node. With --in-pod, it also stops waiting when the nodes' Kubernetes service is
// deleted, because no other node returns after an uninstall.
func awaitSafeStop(ctx context.Context, c *call) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// A pod's host name has the form POD.SERVICE.NAMESPACE.svc.DOMAIN, so the service's name follows the first dot.
	_, service, _ := strings.Cut(hostOfNode(c.node, c.env), ".")
	switch {
	case c.set["in-pod"] && strings.Contains(service, ".svc."):
		watching.Go(func() {
			if kubernetes.AwaitDeletion(ctx, service, net.DefaultResolver.LookupHost) {
				cancel(errUninstalled)
			}
		})
	case c.set["in-pod"]:
		c.warn("--in-pod has no effect, since the node's name does not end in the full name of a service")
	}
	err := awaitSafeToStop(nodeStillNeededText, admin.QuorumCritical, admin.CriticalQueues)(ctx, c)
	if err != nil && errors.Is(context.Cause(ctx), errUninstalled) {
		return c.message("The service " + service + " is deleted, so no other node will return")
	}
	return err
}
