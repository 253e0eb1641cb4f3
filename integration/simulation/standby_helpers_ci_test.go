//go:build ci

package simulation

import (
	"context"
	"io/fs"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/standby"
	"warren/dataplane/broker/config"
	"warren/dataplane/link"
)

// sites are a primary, an empty cluster, and the machine beside that on which warren standby runs.
type sites struct {
	t               *testing.T
	primary, target *Cluster
	host            *process
	dir             string
	// carried counts the bytes on the line. before, if not nil, runs before each request of a follower.
	carried atomic.Int64
	before  func(string, any)
	said    []string // by promote
}

func twoSites(t *testing.T, seed uint64, primary, target int, ofPrimary ...func(*config.Config)) *sites {
	s := &sites{t: t, dir: t.TempDir(), primary: serving(t, seed, primary, ofPrimary...)}
	s.target, s.host = s.primary.addFar(target), s.primary.outpost("standby", Path{Latency: 25 * time.Millisecond})
	for _, n := range s.target.Nodes {
		must(t, n.Connect().Close())
	}
	return s
}

type metered struct {
	net.Conn
	bytes *atomic.Int64
	dead  context.Context
}

func (m metered) Read(b []byte) (int, error) {
	n, err := m.Conn.Read(b)
	m.bytes.Add(int64(n))
	return n, err
}

func (m metered) Write(b []byte) (int, error) {
	if m.dead.Err() != nil {
		return 0, errKilled
	}
	m.bytes.Add(int64(len(b)))
	return m.Conn.Write(b)
}

// dial is for a tool that is killed when life ends: it cannot even clean up.
func (s *sites) dial(life context.Context, c *Cluster, before func(string, any)) backup.Dial {
	return func(ctx context.Context, node, address string) (backup.Connection, error) {
		if node == "" {
			address = c.Nodes[0].Machine.Name + ":25672"
		}
		if life.Err() != nil {
			return nil, errKilled
		}
		conn, err := outsider{s.host}.Dial(ctx, address, link.ProtoAdmin)
		if err != nil {
			return nil, err
		}
		return toolConnection{admin.NewClient(metered{conn, &s.carried, life}), before}, nil
	}
}

func (s *sites) tryFollow(ctx context.Context, c *Cluster) error {
	return standby.Follow(ctx, s.dir, standby.FollowOptions{
		CreateOptions: backup.CreateOptions{Dial: s.dial(ctx, c, s.before)}, Name: "second", Print: s.primary.Note,
	})
}

// follow starts the follower.
func (s *sites) follow() (kill func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := s.tryFollow(ctx, s.primary); err != nil {
			s.t.Errorf("the follower has failed: %v", err)
		}
	}()
	kill = func() { cancel(); <-ended }
	s.t.Cleanup(kill)
	return kill
}

func (s *sites) await(what string, ok func(*standby.Record) bool) (r *standby.Record) {
	s.t.Helper()
	s.primary.Eventually(4*time.Minute, what, func() bool {
		r, _ = standby.Read(s.dir)
		return r != nil && ok(r)
	})
	return r
}

// awaitCut returns a complete cut that is later than the call.
func (s *sites) awaitCut() *standby.Cut {
	s.t.Helper()
	now := time.Now()
	return s.await("a new cut", func(r *standby.Record) bool { return r.Complete != nil && r.Complete.Moment.After(now) }).Complete
}

// promote kills the tool before the first request for which dies, if not nil, holds.
func (s *sites) promote(o standby.PromoteOptions, dies func(request string, args any) bool) (*standby.Takeover, error) {
	ctx, kill := context.WithCancel(context.Background())
	defer kill()
	before := func(request string, args any) {
		if dies != nil && dies(request, args) {
			kill()
		}
	}
	var saying sync.Mutex
	o.Primary, o.Target = s.dial(ctx, s.primary, before), s.dial(ctx, s.target, before)
	o.Print = func(text string) {
		saying.Lock()
		defer saying.Unlock()
		s.said = append(s.said, text)
		s.primary.Note(text)
	}
	return standby.Promote(ctx, s.dir, o)
}

func (s *sites) unseal(c *Cluster) {
	_, err := standby.Unseal(s.t.Context(), s.dial(s.t.Context(), c, nil))
	must(s.t, err)
}

func (s *sites) cutLine(cut bool) { s.primary.changeLine(s.host, func(p *Path) { p.Cut = cut }) }

func (s *sites) stored() (files int, bytes int64) {
	must(s.t, filepath.Walk(s.dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			files, bytes = files+1, bytes+info.Size()
		}
		return nil
	}))
	return files, bytes
}

// admits reports whether any node takes a client.
func (c *Cluster) admits() bool {
	for _, n := range c.Nodes {
		if conn, err := n.Dial(); err == nil {
			_ = conn.CloseDeadline(time.Now().Add(time.Second))
			return true
		}
	}
	return false
}
