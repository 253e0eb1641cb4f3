// Package offline carries out operators' commands on a node that takes no part in its cluster: it leaves the cluster, joins another one, is
// reset, or recovers from a lost majority as a cluster of its own.
package offline

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/broker/cluster/membership"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/datadir"
	"warren/dataplane/link"
	"warren/metadata/base/retry"
	"warren/metadata/raftstore"
)

// answerPause is how long an operator's tool has to read its answer before the connection is closed.
const answerPause = 50 * time.Millisecond

// Config describes the node.
type Config struct {
	Node    string
	Address string // of its inter-node listener, as others reach it
	Files   vfs.FS
	DataDir string
	Links   link.Config // of the inter-node listener, without Hello
	Peers   []config.Peer
	Log     *slog.Logger
	// BehindProxy makes Recover assume that a connection which ends during the handshake was accepted by a proxy whose node is gone.
	BehindProxy bool
}

// StoppedNode is a node whose application is stopped (rabbitmqctl stop_app). Its process, its data directory and its inter-node listener
// remain, only to serve operators' tools. Its methods may be called from any goroutine.
type StoppedNode struct {
	cfg   Config
	data  *datadir.Dir
	links *link.Transport

	changing  vfs.DiskLock // one change at a time
	once      sync.Once
	stopAsked chan struct{} // closed by Stop and StartApp
	start     bool          // stopAsked was closed by StartApp; written before it is closed
}

// The errors of StoppedNode.Join.
var (
	ErrItself        = errors.New("cannot cluster node with itself")
	ErrAlreadyMember = errors.New("the node is already a member of this cluster")
)

// UnreachableError means that a node which the command needs cannot be asked.
type UnreachableError struct {
	Node string
	Err  error
}

// Error implements error.
func (e *UnreachableError) Error() string {
	return fmt.Sprintf("node %s cannot be reached: %v", e.Node, e.Err)
}

// Unwrap returns the cause.
func (e *UnreachableError) Unwrap() error { return e.Err }

// Start opens the data directory and the inter-node listener. admin serves operators' connections.
func Start(cfg Config, admin func(*StoppedNode, net.Conn)) (s *StoppedNode, err error) {
	s = &StoppedNode{cfg: cfg, stopAsked: make(chan struct{})}
	if s.data, err = datadir.Open(cfg.Files, time.Now, cfg.DataDir, cfg.Node); err != nil {
		return nil, err
	}
	id := s.data.Identity()
	cfg.Links.Hello = func() link.Hello { return link.Hello{Node: cfg.Node, Incarnation: id.Incarnation} }
	if s.links, err = link.New(cfg.Links); err != nil {
		s.data.Close()
		return nil, err
	}
	s.links.Handle(link.ProtoAdmin, func(c net.Conn) { admin(s, c) })
	s.links.Start()
	return s, nil
}

// Run serves until ctx ends, or Stop or StartApp is called. start says that the node should take part in its cluster again.
func (s *StoppedNode) Run(ctx context.Context) (start bool, err error) {
	s.cfg.Log.Info("application stopped; the node takes no part in its cluster", "node", s.cfg.Node)
	select {
	case <-ctx.Done():
	case <-s.stopAsked:
		start = s.start
		// Let the operator's tool read its answer before its connection is closed.
		retry.Sleep(ctx, answerPause)
	}
	err = s.links.Close()
	s.data.Close()
	return start, err
}

func (s *StoppedNode) requestStop(start bool) {
	s.once.Do(func() {
		s.start = start
		close(s.stopAsked)
	})
}

// Stop makes Run return, so that the process ends.
func (s *StoppedNode) Stop() { s.requestStop(false) }

// StartApp makes Run return, so that the node takes part in its cluster again.
func (s *StoppedNode) StartApp() { s.requestStop(true) }

// Members returns the members that the node knew when it stopped, including itself. It returns none if the node belongs to no cluster.
func (s *StoppedNode) Members() ([]datadir.Member, error) { return s.data.Members() }

func (s *StoppedNode) otherMembers() ([]datadir.Member, error) {
	members, err := s.data.Members()
	return slices.DeleteFunc(members, func(m datadir.Member) bool { return m.Node == s.cfg.Node }), err
}

// Reset removes the node from its cluster and empties it. With force, no other member is asked. Otherwise one of them has to agree, and
// Reset returns an *UnreachableError if none does.
func (s *StoppedNode) Reset(ctx context.Context, force bool) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	if !force {
		if err := s.leave(ctx); err != nil {
			return err
		}
	}
	return s.wipe()
}

func (s *StoppedNode) wipe() error {
	if path, kept := s.data.Quarantine(); kept {
		s.cfg.Log.Warn("quarantined messages stay on this node, and are deleted seven days after their quarantine began unless their queue exists; "+
			"'rabbitmqctl salvage' lists them", "path", path)
	}
	return s.data.Wipe()
}

// leave asks another member to remove this node from the cluster.
func (s *StoppedNode) leave(ctx context.Context) error {
	otherMembers, err := s.otherMembers()
	if err != nil || len(otherMembers) == 0 {
		return err
	}
	for _, m := range otherMembers {
		if err = membership.Leave(ctx, s.links, m.Address, s.cfg.Node); err == nil {
			return nil
		}
		err = &UnreachableError{m.Node, err}
	}
	return err
}

// Join makes the node join another node's cluster. It leaves its own cluster, is emptied, and is admitted without a vote, which it gets
// once it is up. Join returns ErrItself, ErrAlreadyMember or an *UnreachableError if it cannot.
func (s *StoppedNode) Join(ctx context.Context, to raftstore.Peer) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	if to.Name == s.cfg.Node {
		return fmt.Errorf("%w: %s", ErrItself, to.Name)
	}
	known, err := membership.AskIsMember(ctx, s.links, to.Addr, s.cfg.Node)
	if err != nil {
		return &UnreachableError{to.Name, err}
	}
	otherMembers, err := s.otherMembers()
	if err != nil {
		return err
	}
	// known says that the other node counts this node as a member, and ours that this node counts the other. If only ours holds, the
	// cluster has forgotten this node, which need not leave before it joins again.
	ours := slices.ContainsFunc(otherMembers, func(m datadir.Member) bool { return m.Node == to.Name })
	if known && ours {
		return ErrAlreadyMember
	}
	if !ours {
		if err := s.leave(ctx); err != nil {
			return err
		}
	}
	if err := s.wipe(); err != nil {
		return err
	}
	cluster, err := membership.Enter(ctx, s.links, to.Addr, s.cfg.Node, s.cfg.Address)
	if err != nil {
		return &UnreachableError{to.Name, err}
	}
	return errors.Join(s.data.SetJoining(cluster), s.data.SetMembers([]datadir.Member{
		{Node: to.Name, Address: to.Addr}, {Node: s.cfg.Node, Address: s.cfg.Address},
	}))
}
