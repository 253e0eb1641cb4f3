package raftstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"warren/metadata/base/retry"
)

// This file finds a cluster for a node that starts without metadata. The node may be new, or may have lost its disk. It asks its configured
// peers in rounds, joins the cluster of any peer that has one, and forms a new cluster only if no peer can have data. A mistake would split
// the nodes into two clusters.

// JoinState says whether a node belongs to a cluster, and whether it has the cluster's metadata.
type JoinState uint8

const (
	// Empty: the node has no data and belongs to no cluster.
	Empty JoinState = iota + 1
	// Forming: it took part in forming a cluster, and knows of no leader yet.
	Forming
	// Established: it belongs to an established cluster, and has its metadata.
	Established
	// MetadataMissing: it belongs to a cluster, but has none of its metadata: they were lost, or have not arrived yet.
	MetadataMissing
)

// JoinStatus describes a node to a peer that is looking for its cluster.
type JoinStatus struct {
	JoinState JoinState
	Cluster   string // id of its cluster; "" if it has none, or does not know it yet
	// Members lists the founding members of the cluster. It is set only with Forming.
	Members []string
}

// Claim tells an empty node whether an existing cluster has contacted it and counts it as a member. The zero value lets the node form a new
// cluster.
type Claim struct {
	Via     *Peer  // a member that can admit the node
	Waiting string // why no member can admit the node yet
	Early   bool   // no cluster has contacted the node, but it is too early to be sure
}

const (
	// formWarnAfter is how long a node waits for the peers of a new cluster before it logs a warning.
	formWarnAfter = 5 * time.Minute
	formPause     = 50 * time.Millisecond // between two rounds of questions
	askTimeout    = time.Second           // for one peer's answer, at first
	maxAskTimeout = 8 * time.Second       // for a distant peer, as no round trip is measured yet
	enterTimeout  = 3 * time.Second       // for being admitted to a cluster, which needs a leader
)

var (
	errClosedGate = errors.New("this node has not joined a cluster yet")
	errHeld       = errors.New("this node is still checking whether its disk is up to date")
)

// gate keeps Raft's messages from a node that has lost its disk. Such a node has forgotten its votes and the entries that it has
// acknowledged, so its vote could elect a leader that lacks committed entries. It must first be admitted again, as a non-voter.
type gate struct {
	mu       sync.Mutex
	open     bool
	voteless bool // votes are refused until a configuration has come from the leader
	held     bool // nothing passes, and no vote is asked for (Config.Hold)
}

// hold closes the gate for Config.Hold, or ends that.
func (g *gate) hold(held bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.held = held
}

func (g *gate) isHeld() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.held
}

// set says whether Raft's messages pass, and whether requests for votes are refused until the node has a configuration.
func (g *gate) set(open, voteless bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open, g.voteless = open, voteless
}

// admits reports whether a message may reach Raft. configured reports whether the node has a Raft configuration.
func (g *gate) admits(cmd any, configured func() bool) bool {
	g.mu.Lock()
	open, voteless := g.open && !g.held, g.voteless
	g.mu.Unlock()
	if !open {
		return false
	}
	switch cmd.(type) {
	case *raft.RequestVoteRequest, *raft.RequestPreVoteRequest, *raft.TimeoutNowRequest:
		return !voteless || configured()
	}
	return true
}

// JoinStatus returns this node's JoinState and cluster, for a peer that is looking for its cluster.
func (s *Store) JoinStatus() JoinStatus {
	id, forming, last := s.cluster.withLastIndex(s.raft.LastIndex)
	a := JoinStatus{Cluster: id}
	switch {
	case forming, last == 0 && id == "":
		return JoinStatus{JoinState: Empty}
	case last == 0:
		a.JoinState = MetadataMissing
	case last == 1: // the only entry is the configuration that bootstrap wrote
		a.Members = s.MemberNames()
		a.JoinState = Forming
		if len(a.Members) == 1 {
			a.JoinState = Established // a sole member needs no peers, and admits others as soon as it leads
		}
	default:
		a.JoinState = Established
	}
	return a
}

// JoinState reports whether this node belongs to a cluster and has its metadata.
func (s *Store) JoinState() JoinState { return s.JoinStatus().JoinState }

// joinOrFormCluster finds a cluster for an empty node: the node joins a peer's cluster, or forms a new one with its peers. A new cluster is formed only
// when every peer has answered that it is empty too, because a silent peer may have the data of an existing cluster.
func (s *Store) joinOrFormCluster() {
	peers := s.initialPeers()
	began := time.Now()
	var said delay // the delay that was logged last
	timeouts := retry.Backoff{First: askTimeout, Max: maxAskTimeout}
	for timeout := timeouts.Next(); ; {
		r := s.askPeers(peers, timeout)
		if r.took >= timeout {
			timeout = timeouts.Next()
		}
		done, now := s.formOnce(peers, r)
		if done {
			s.setWaitingReason("")
			return
		}
		if time.Since(began) > formWarnAfter {
			now.ordinary = ""
		}
		if now != said && now.reason != "" && s.ctx.Err() == nil {
			said = now
			s.logDelay(now)
		}
		if !retry.Sleep(s.ctx, formPause) {
			return
		}
	}
}

// delay describes why an empty node is not in a cluster yet.
type delay struct {
	reason   string // the reason, and what the operator can do
	ordinary string // the reason alone; set only if the delay is normal at a first start
}

// warningDelay makes a delay that is not ordinary, and so is logged as a warning.
func warningDelay(format string, args ...any) delay {
	return delay{reason: fmt.Sprintf(format, args...)}
}

// logDelay logs why this node is not in a cluster yet, and makes that the answer of WaitReason.
func (s *Store) logDelay(d delay) {
	if d.ordinary != "" {
		s.log.Info("this node has no data and waits for its peers", "reason", d.ordinary)
	} else {
		s.log.Warn("this node has no data and is not in a cluster yet", "reason", d.reason)
	}
	s.setWaitingReason(d.reason)
}

// formOnce decides on one round of the peers' answers. It enters an existing cluster if there is one, or bootstraps a new one if no peer can have
// data. Otherwise done is false, and the delay says what the node waits for.
func (s *Store) formOnce(peers []Peer, r round) (done bool, _ delay) {
	own := s.cluster.get() // not empty if the data directory remembers a cluster, although the metadata are gone
	var claim Claim
	if r.settled == nil && s.cfg.Claim != nil {
		claim = s.cfg.Claim(s.ctx)
	}
	switch via := cmp.Or(r.settled, claim.Via); {
	case r.settled != nil && own != "" && r.cluster != own:
		return false, warningDelay("its data directory belongs to cluster %q, but %s is in cluster %q; to let it join that one, move the "+
			"data directory away", own, r.settled.Name, r.cluster)
	case via != nil:
		if err := s.joinVia(*via, enterTimeout+3*r.took); err != nil { // allows for two requests, each on a new connection
			d := warningDelay("%s belongs to a cluster, which has not admitted this node yet: %v", via.Name, err)
			d.ordinary = d.reason
			return false, d
		}
		return true, delay{}
	case claim.Waiting != "":
		return false, delay{reason: claim.Waiting}
	case claim.Early:
		return false, delay{}
	case own != "":
		return false, warningDelay("it lost the metadata of its cluster %q, and no peer that answers has them: start the other members. "+
			"If there are none, restore the data directory from a backup, or move it away to start empty. "+
			"'warren backup create DIR --from-data DATA_DIRECTORY' saves its messages for the empty node", own)
	// With JoinOnly, a node that is not among its configured peers never forms a cluster with them.
	case s.cfg.JoinOnly && len(s.cfg.Peers) > 0 && !slices.Contains(names(s.cfg.Peers), s.cfg.Self):
		reason := "it is to join the cluster of " + strings.Join(names(s.cfg.Peers), ", ") + ", which does not answer or has none yet"
		return false, delay{reason + ": start that node, with the same cookie", reason}
	case len(r.orphaned) > 0 && r.begun == nil:
		return false, warningDelay("%s lost the metadata of a cluster that others may still have", strings.Join(r.orphaned, ", "))
	case len(r.silent) > 0:
		silent := strings.Join(r.silent, ", ") + " did not answer, and may have the data of an existing cluster: start it"
		return false, delay{silent + ". If it is lost for good, or never existed, stop this node and run 'warren recover' with --lost", silent}
	case r.begun != nil && !slices.Equal(r.members, names(peers)):
		return false, warningDelay("%s is forming a cluster of %v, but this node is configured with %v: the configurations of all nodes "+
			"need the same cluster_formation.classic_config.nodes", r.begun.Name, r.members, names(peers))
	case r.begun != nil:
		return s.bootstrap(peers, r.cluster)
	case peers[0].Name != s.cfg.Self && s.cfg.Ask != nil: // only the first peer chooses the cluster's id
		reason := peers[0].Name + " is about to form a cluster"
		return false, delay{reason, reason}
	}
	return s.bootstrap(peers, s.newClusterID())
}

// newClusterID returns the id that this node proposes for a new cluster.
func (s *Store) newClusterID() string {
	if s.cfg.Init == nil {
		return ""
	}
	return s.cfg.Init.ID
}

// joinVia asks the peer via to have its cluster admit this node, and then opens the gate for Raft's messages. The node gets its vote once it is up.
func (s *Store) joinVia(via Peer, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	id, err := s.cfg.Enter(ctx, via)
	if err == nil {
		err = s.setCluster(id)
	}
	if err != nil {
		return err
	}
	s.log.Info("joined the cluster of a peer; this node votes once it is up", "peer", via.Name)
	s.trans.gate.set(true, true) // open, but without votes until the leader has sent a configuration
	return nil
}

// initialPeers returns the configured peers and this node, sorted by name.
func (s *Store) initialPeers() []Peer {
	peers := slices.Clone(s.cfg.Peers)
	if !slices.ContainsFunc(peers, func(p Peer) bool { return p.Name == s.cfg.Self }) {
		peers = append(peers, Peer{s.cfg.Self, s.cfg.Addr})
	}
	slices.SortFunc(peers, func(a, b Peer) int { return strings.Compare(a.Name, b.Name) })
	return peers
}

func names(peers []Peer) (all []string) {
	for _, p := range peers {
		all = append(all, p.Name)
	}
	return all
}

// round sums up the peers' answers to one round of questions about their JoinState. settled is a peer that is Established, and begun one
// that is Forming. cluster is the id of the cluster of settled, or else of begun. orphaned lists the peers with MetadataMissing, and silent
// those that did not answer.
type round struct {
	settled, begun *Peer // the first by name, if there is one
	cluster        string
	members        []string // the founding members that begun has reported
	orphaned       []string
	silent         []string
	took           time.Duration
}

// askPeers asks all peers at once for their JoinState, and sums up the answers. A peer that does not answer within timeout counts as silent.
func (s *Store) askPeers(peers []Peer, timeout time.Duration) (r round) {
	began := time.Now()
	answers := make([]JoinStatus, len(peers))
	var wg sync.WaitGroup
	for i, p := range peers {
		if p.Name == s.cfg.Self || s.cfg.Ask == nil { // without Ask: tests that know their nodes to be new
			answers[i].JoinState = Empty
			continue
		}
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(s.ctx, timeout)
			defer cancel()
			if a, err := s.cfg.Ask(ctx, p); err == nil {
				answers[i] = a
			}
		})
	}
	wg.Wait()
	r.took = time.Since(began)
	for i, a := range answers {
		switch a.JoinState {
		case Empty:
		case Established:
			if r.settled == nil {
				r.settled, r.cluster = &peers[i], a.Cluster
			}
		case Forming:
			if r.begun == nil && r.settled == nil {
				r.begun, r.cluster, r.members = &peers[i], a.Cluster, a.Members
			}
		case MetadataMissing:
			r.orphaned = append(r.orphaned, peers[i].Name)
		default:
			r.silent = append(r.silent, peers[i].Name)
		}
	}
	return r
}

// bootstrap writes the first configuration of a new cluster, stores its id, and reports whether that succeeded. All peers do so with the same list
// and id, so they form one cluster. Only the first MaxVoters peers vote; the others get the configuration from the leader.
func (s *Store) bootstrap(peers []Peer, id string) (done bool, _ delay) {
	votes := slices.IndexFunc(peers, func(p Peer) bool { return p.Name == s.cfg.Self }) < MaxVoters
	var conf raft.Configuration
	for i, p := range peers {
		srv := raft.Server{ID: raft.ServerID(p.Name), Address: raft.ServerAddress(p.Addr)}
		if i >= MaxVoters {
			srv.Suffrage = raft.Nonvoter
		}
		conf.Servers = append(conf.Servers, srv)
	}
	// This node answers that it is empty until the id is on disk. Otherwise a peer would bootstrap without the id.
	s.cluster.setForming(true)
	defer s.cluster.setForming(false)
	// OnBootstrap tells the caller that from now on any earlier copy of the data directory is out of date.
	if votes && s.cfg.OnBootstrap != nil {
		if err := s.cfg.OnBootstrap(); err != nil {
			return false, warningDelay("it cannot form a cluster: %v", err)
		}
	}
	if votes {
		if err := s.raft.BootstrapCluster(conf).Error(); err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
			return false, warningDelay("it cannot form a cluster: %v", err)
		}
	}
	if err := s.setCluster(id); err != nil {
		return false, warningDelay("it cannot form a cluster: %v", err)
	}
	s.log.Info("forming a cluster", "cluster", id, "peers", len(peers))
	s.trans.gate.set(true, !votes) // open; a non-voter refuses votes until it has a configuration
	s.leadIfOnlyVoter()
	return true, delay{}
}
