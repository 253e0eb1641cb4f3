package broker

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/datadir"
	"warren/dataplane/door"
	"warren/metadata/state"
)

// freePort is a port of the loopback interface that nobody listens at.
func freePort(t *testing.T) uint16 {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return uint16(l.Addr().(*net.TCPAddr).Port)
}

// settings are those of a node that makes a cluster of its own, with its data in dir.
func settings(t *testing.T, dir string) Config {
	c := config.Default()
	c.Listeners = []config.Listener{{Host: "127.0.0.1", Port: freePort(t)}}
	c.Internode.Listen = config.Listener{Host: "127.0.0.1", Port: freePort(t)}
	c.MemoryLimit = config.Limit{Absolute: 1 << 40}
	return Config{
		Config: c, Node: "rabbit@127.0.0.1", DataDir: dir, Cookie: []byte("the cookie of the tests"), Version: "1.2.3", Log: slog.New(slog.DiscardHandler),
	}
}

// running is a node that runs until the test ends, or end is called.
type running struct {
	*Node
	ended chan error
}

// start starts a node and waits until it is ready, or what else is said.
func start(t *testing.T, cfg Config, until ...func(*running) bool) *running {
	t.Helper()
	n, err := Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	r := &running{n, make(chan error, 1)}
	go func() { r.ended <- n.Run(context.Background()); close(r.ended) }()
	t.Cleanup(func() { r.Stop(); <-r.ended })
	until = append(until, func(r *running) bool { return r.Ready() })
	brokertest.Until(t, "the node", func() bool { return until[0](r) })
	return r
}

// dial connects to the node's listener for clients.
func (r *running) dial() error {
	conn, err := net.Dial("tcp", r.cfg.Listeners[0].Address())
	if err == nil {
		_ = conn.Close()
	}
	return err
}

// A node's life, as operators see it: it serves, is drained and revived, is declared down and comes back as a new incarnation, and is
// stopped. What it had is there when it starts again, and it does not become a witness then.
func TestNode(t *testing.T) {
	t.Parallel()
	ctx, cfg := t.Context(), settings(t, t.TempDir())
	n := start(t, cfg)
	if _, err := Start(cfg); err == nil || !strings.Contains(err.Error(), cfg.Listeners[0].Address()) {
		t.Errorf("a second node with the same addresses: %v", err)
	}
	sessions, err := n.Sessions()
	if err != nil {
		t.Fatal(err)
	}
	declare, err := sessions.QueueCommand("/", door.QueueDeclare{Name: "q", Durable: true}, state.Owner{})
	if err == nil {
		_, err = n.Propose(ctx, declare)
	}
	if err != nil {
		t.Fatal(err)
	}

	if err := n.Maintenance.Drain(ctx); err != nil || n.Serving() || n.dial() == nil {
		t.Errorf("drained: %v; it serves clients: %v", err, n.Serving())
	}
	if err := n.Maintenance.Revive(ctx); err != nil || !n.Serving() || n.dial() != nil {
		t.Errorf("revived: %v; it serves clients: %v", err, n.Serving())
	}

	n.Pause(true, "no majority")
	brokertest.Until(t, "the end of service in a minority", func() bool { return !n.Serving() && n.dial() != nil })
	n.Pause(false, "")
	brokertest.Until(t, "service", n.Ready)

	first := n.data.Identity().Incarnation
	n.Deposed(first - 1) // old news
	n.Deposed(first)
	brokertest.Until(t, "the next incarnation", func() bool { return n.data.Identity().Incarnation > first && n.Ready() })

	n.StopApp()
	if err := <-n.ended; err != nil || n.NextAction() != NextStopped {
		t.Errorf("stopped with %v, next is %v", err, n.NextAction())
	}
	cfg.Witness = true
	n = start(t, cfg, func(n *running) bool { return len(n.ended) > 0 })
	if err := <-n.ended; err == nil || !strings.Contains(err.Error(), "so it cannot become a witness") {
		t.Errorf("a node with a queue becomes a witness: %v", err)
	}
}

// Metadata that the disk damaged are had from the other members, where there are any; else the node does not start.
func TestDamagedMetadata(t *testing.T) {
	t.Parallel()
	cfg := settings(t, t.TempDir())
	n := start(t, cfg)
	n.Stop()
	if err := <-n.ended; err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(cfg.DataDir, "raft", "raft.db")
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, bytes.ReplaceAll(content, []byte("rabbit@"), []byte("rabbiT@")), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Start(cfg); err == nil || !strings.Contains(err.Error(), "No other node has them: restore the data directory from a backup") {
		t.Fatalf("a node without others starts on damaged metadata: %v", err)
	}
	data, err := datadir.Open(vfs.OS{}, time.Now, cfg.DataDir, cfg.Node)
	if err == nil {
		err = data.SetMembers([]datadir.Member{{Node: cfg.Node, Address: cfg.InternodeAddress()}, {Node: "rabbit@x", Address: "127.0.0.1:1"}})
		data.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	start(t, cfg, func(*running) bool { return true })
	if _, err := os.Stat(filepath.Join(cfg.DataDir, "raft.damaged")); err != nil {
		t.Errorf("the damaged metadata are not set aside: %v", err)
	}

}
