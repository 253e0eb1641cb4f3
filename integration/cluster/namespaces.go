package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// Namespaces gives each node a network namespace of its own, all on one switch. Unlike with a Network, the kernel's TCP meets the faults,
// and a crash looks like a crash. It needs Linux, root, ip and nsenter.
type Namespaces struct {
	c       *Cluster
	filters int // how many were made
}

// StartApart is Start with each node in its namespace. Tools run beside the node that they ask; clients come from outside.
func StartApart(t testing.TB, n int) (*Cluster, *Namespaces) {
	t.Helper()
	c, w := PrepareApart(t, n, "")
	var all []int
	for i := 1; i <= n; i++ {
		all = append(all, i)
	}
	c.StartNodes(all...)
	return c, w
}

// PrepareApart is Prepare with each node in its namespace, and with lines added to its configuration.
func PrepareApart(t testing.TB, n int, lines string) (*Cluster, *Namespaces) {
	t.Helper()
	c := Prepare(t, n)
	w := &Namespaces{c: c}
	c.apart = w
	for i := range n + 1 {
		w.ip("netns add %s", w.name(i))
		t.Cleanup(func() { w.ip("netns delete %s", w.name(i)) })
	}
	w.ip("-n %s link add switch up type bridge", w.name(0))
	w.plug(0, "")
	for i := 1; i <= n; i++ {
		w.plug(i, "-n "+w.name(i))
		w.ip("-n %s link set lo up", w.name(i))
		c.Configure(i, w.config(i)+lines)
	}
	return c, w
}

// name is that of node i's namespace and of its interface; 0 stands for the switch and the clients.
func (w *Namespaces) name(i int) string { return fmt.Sprintf("warren%d-%d", os.Getpid(), i) }

// host is an address from the range that is reserved for tests of networks (RFC 2544).
func (w *Namespaces) host(i int) string { return fmt.Sprintf("198.18.%d.%d", os.Getpid()%256, 10+i) }

// plug connects a namespace to the switch; in is the option of ip that selects it.
func (w *Namespaces) plug(i int, in string) {
	w.ip("%s link add %s type veth peer name port%d netns %s", in, w.name(i), i, w.name(0))
	w.ip("-n %s link set port%d master switch up", w.name(0), i)
	w.ip("%s address add %s/24 dev %s", in, w.host(i), w.name(i))
	w.ip("%s link set %s up gso_max_size 1500", in, w.name(i)) // so that a Filter sees the packets of a wire
}

func (w *Namespaces) config(i int) string {
	port := func(base, i int) int { return base + w.c.Offset + i - 1 }
	lines := fmt.Sprintf("loopback_users = none\nlisteners.tcp.1 = 0.0.0.0:%d\n", port(amqpPort, i))
	lines += fmt.Sprintf("warren.internode.listen = 0.0.0.0:%[2]d\nwarren.internode.address = %[1]s:%[2]d\n", w.host(i), port(internodePort, i))
	lines += "management.tcp.ip = 0.0.0.0\nprometheus.tcp.ip = 0.0.0.0\n"
	for j := 1; j <= w.c.Nodes; j++ {
		lines += fmt.Sprintf("warren.cluster_formation.address.%d = %s:%d\n", j, w.host(j), port(internodePort, j))
	}
	return lines
}

func (w *Namespaces) ip(format string, args ...any) {
	w.c.t.Helper()
	line := fmt.Sprintf(format, args...)
	if out, err := exec.Command("ip", strings.Fields(line)...).CombinedOutput(); err != nil {
		w.c.t.Fatalf("ip %s: %v\n%sNetwork namespaces need root and iproute2.", line, err, out)
	}
}

// Cut has all packets from one node to another get lost without a sign: they are sent to a hardware address that nobody has.
func (w *Namespaces) Cut(from, to int) (heal func()) {
	w.ip("-n %[1]s neighbour replace %[2]s dev %[1]s lladdr 02:00:00:00:00:01 nud permanent", w.name(from), w.host(to))
	return func() { w.ip("-n %[1]s neighbour delete %[2]s dev %[1]s", w.name(from), w.host(to)) }
}

// Command makes a command that runs in the namespace of node i.
func (w *Namespaces) Command(ctx context.Context, i int, program string, args ...string) *exec.Cmd {
	return w.c.beside(ctx, i, program, args...)
}

// beside makes a command that runs where node i does.
func (c *Cluster) beside(ctx context.Context, i int, program string, args ...string) *exec.Cmd {
	if c.apart != nil {
		program, args = "nsenter", append([]string{"--net=/run/netns/" + c.apart.name(i), program}, args...)
	}
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.WaitDelay, cmd.Env = time.Second, c.env()
	return cmd
}
