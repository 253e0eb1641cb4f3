package offline

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"warren/dataplane/broker/cluster/membership"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/datadir"
	"warren/dataplane/link"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// RefusedError means that a recovery was refused, because a majority may still exist or the operator did not name all lost nodes. Nothing
// was changed.
type RefusedError struct{ Text string }

// Error implements error.
func (e *RefusedError) Error() string { return e.Text }

func refuse(format string, args ...any) error { return &RefusedError{fmt.Sprintf(format, args...)} }

// RecoveryResult is the result of Recover: what the node has given up in order to become a cluster of its own.
type RecoveryResult struct {
	Gone   []string       // the members that were given up
	Queues []*state.Queue // Transient queues, and those with copies only on the lost members. They are deleted when the node starts.
	// Incomplete are the queues whose copy here may lack confirmed messages.
	Incomplete []*state.Queue
	// Down are the incomplete queues that wait for an operator to promote this node's copy.
	Down     []*state.Queue
	Complete int // how many queues had a synchronised copy here, as far as this node has heard
}

// Recover turns a stopped node into a cluster of its own, after the nodes named in lost have gone for good with their disks. When the node
// starts, the queues that waited for those nodes are treated as by maintenance.Forget. A node without data, whose peers cannot all be
// started, begins a new cluster this way.
//
// Recover returns a *RefusedError if another member with data answers, or if the members that are not lost still form a majority. The
// operator should then start those members instead.
func Recover(ctx context.Context, cfg Config, lost []string) (RecoveryResult, error) {
	return recoverIn(ctx, cfg, cfg.DataDir, lost)
}

// recoverIn carries out Recover in dataDir, which is the node's data directory or, for Preview, a temporary copy.
func recoverIn(ctx context.Context, cfg Config, dataDir string, lost []string) (r RecoveryResult, err error) {
	data, err := datadir.Open(cfg.Files, time.Now, dataDir, cfg.Node)
	if err != nil {
		return r, err
	}
	defer data.Close()
	dir := filepath.Join(dataDir, "raft")
	members, err := raftstore.StoredMembers(dir, cfg.Node, cfg.Address)
	if err != nil {
		return r, err
	}
	empty := len(members) == 0
	if empty {
		members = configuredMembers(cfg.Peers)
	}
	for _, c := range data.Identity().Callers { // the members of the cluster that an empty node is waiting for
		if !slices.ContainsFunc(members, func(m raftstore.Member) bool { return m.Name == c.Node }) {
			members = append(members, raftstore.Member{Peer: raftstore.Peer{Name: c.Node, Addr: c.Address}, Voter: true})
		}
	}
	ask := func(m raftstore.Member) (answers, hasData bool, err error) { return askHasData(ctx, cfg, m) }
	gone, err := membersToGiveUp(cfg.Node, members, lost, empty, ask)
	if err != nil {
		return r, err
	}
	// The node has been up in a cluster on this disk (Up > 0) and is not waiting to join one, so its metadata were lost and are not merely
	// yet to come.
	if was := data.Identity(); empty && was.Cluster != "" && was.Up > 0 && !was.Joining {
		return r, refuse("%s has lost the metadata of its cluster, so it would come back without its users and queues. Recover another node. "+
			"To begin a new cluster with the default user here, and salvage the messages, remove %s first", cfg.Node, filepath.Join(cfg.DataDir, "node"))
	}
	var id [16]byte
	if _, err := rand.Read(id[:]); err != nil {
		return r, fmt.Errorf("generate a cluster ID: %w", err)
	}
	cluster := hex.EncodeToString(id[:])
	r.Gone = gone
	if err = data.SetRecovered(cluster, gone); err == nil && empty {
		err = raftstore.Bootstrap(dir, cfg.Node, cfg.Address)
	} else if err == nil {
		var metadata *state.State
		if metadata, err = raftstore.Recover(dir, cfg.Node, cfg.Address, cluster); err == nil {
			r.classifyQueues(metadata, cfg.Node, data.Identity().Up > 0)
		}
	}
	if err == nil {
		err = data.SetMembers(nil)
	}
	if err != nil {
		return r, fmt.Errorf("recover without %s: %w", strings.Join(gone, ", "), err)
	}
	return r, nil
}

// classifyQueues classifies each queue by what becomes of it when only the node self is left. Exclusive queues are skipped, because they end
// with their clients anyway. wasUp says whether the node has been up on this disk. If not, the metadata describe the copies on its previous
// disk.
func (r *RecoveryResult) classifyQueues(s *state.State, self string, wasUp bool) {
	// The rehearsal applies the recovery to the queues' records without changing s.
	rehearsal := state.NewSimulation(s.Nodes(), s.Features(), s.Queues())
	rehearsal.Recover(self, wasUp)
	for _, q := range s.Queues() {
		after := rehearsal.Queue(q.ID)
		switch m, member := q.Member(self); {
		case q.Exclusive:
		// Deleted by the recovery, or no copy here; a mirror that never joined has nothing.
		case after == nil || !member || m.JoinIndex == 0 && q.Master != self:
			r.Queues = append(r.Queues, q)
		case !q.Durable: // its copy ended with the node's process
			r.Queues = append(r.Queues, q)
		case after.Status != state.QueueRunning:
			r.Incomplete = append(r.Incomplete, q)
			r.Down = append(r.Down, q)
		case wasUp && !PromotedWithLoss(q) && !PromotedWithLoss(after):
			r.Complete++
		default:
			r.Incomplete = append(r.Incomplete, q)
		}
	}
}

// HoldsConfirmed reports whether the metadata from a disk show that a node's copy has every message that the queue has confirmed.
func HoldsConfirmed(q *state.Queue, node string) bool {
	if PromotedWithLoss(q) {
		return false
	}
	m, _ := q.Member(node)
	return q.Status == state.QueueRunning && m.Synchronised || q.Status == state.QueueDown && q.Vouches(node)
}

// PromotedWithLoss reports whether the queue's last promotion lost messages. This needs a check of its own, because a master counts as
// synchronised whatever it holds, and a log on a disk does not say whether its promotion was committed.
func PromotedWithLoss(q *state.Queue) bool { return q.LastLossEpoch > 0 && q.LastLossEpoch == q.Epoch }

// Preview returns what Recover would do, without changing anything. It recovers a temporary copy of the node's metadata.
func Preview(ctx context.Context, cfg Config, lost []string) (r RecoveryResult, err error) {
	if id, err := datadir.ReadIdentity(cfg.DataDir); err != nil {
		return r, fmt.Errorf("%s is not the data directory of a node; name it with --data: %w", cfg.DataDir, err)
	} else if err := id.BelongsTo(cfg.Node, cfg.DataDir); err != nil {
		return r, err
	}
	data, err := datadir.Open(cfg.Files, time.Now, cfg.DataDir, cfg.Node) // opened only to take its lock
	if err != nil {
		return r, err
	}
	defer data.Close()
	err = withTemporaryCopy(cfg.DataDir, func(scratch string) (err error) {
		r, err = recoverIn(ctx, cfg, scratch, lost)
		return err
	})
	return r, err
}

// membersToGiveUp returns the members that the recovery gives up, or refuses if any of them may still exist. empty says that this node has no data,
// so that members are those of its configuration. ask reports whether another member answers, and whether it has data. It fails for a
// member that answers but does not say.
func membersToGiveUp(
	self string, members []raftstore.Member, lost []string, empty bool, ask func(raftstore.Member) (answers, hasData bool, err error),
) (gone []string, err error) {
	if err := checkLost(self, members, lost); err != nil {
		return nil, err
	}
	voters, left := 0, 0 // left counts the voters that are not named as lost
	for _, m := range members {
		if m.Voter {
			voters++
			if !slices.Contains(lost, m.Name) {
				left++
			}
		}
	}
	for _, m := range members {
		named := slices.Contains(lost, m.Name)
		if m.Name == self {
			continue
		}
		answers, hasData, err := ask(m)
		switch {
		case err != nil:
			return nil, refuse("%s answers at %s, but does not say whether it has data: %v", m.Name, m.Addr, err)
		case !empty && !named && left <= voters/2:
			return nil, refuse("%s is a member, too, and the nodes that are not named have only %d of %d votes. A recovery keeps one node: "+
				"stop %[1]s, save its messages with %[4]s, name it with --lost as well, and start it empty afterwards",
				m.Name, left, voters, membership.RescueCommand)
		case hasData:
			return nil, refuse("%s answers at %s: start this node, and the cluster decides by its majority", m.Name, m.Addr)
		case empty && answers:
			continue // this empty member will join the new cluster
		case !named:
			return nil, refuse("%s is a member, too. If it still has its disk, start it and this node; if it is lost for good, name it with --lost", m.Name)
		}
		gone = append(gone, m.Name)
	}
	if len(gone) == 0 || !empty && left > voters/2 {
		return nil, refuse("%d of %d votes are not lost: start those nodes instead", left, voters)
	}
	return gone, nil
}

// checkLost refuses names that cannot be those of lost members, because the operator may be on the wrong node or data directory.
func checkLost(self string, members []raftstore.Member, lost []string) error {
	var names []string
	for _, m := range members {
		names = append(names, m.Name)
	}
	for _, name := range lost {
		switch {
		case name == self:
			return refuse("--lost names %s, which is the node to be recovered; run the command on a node that has survived", name)
		case len(names) == 0:
			return refuse("--lost names %s, but this node knows no other members; check --data and --config", name)
		case !slices.Contains(names, name):
			return refuse("--lost names %s, which is not a member; the members are %s", name, strings.Join(names, ", "))
		}
	}
	return nil
}

// configuredMembers returns the configured peers as the members with which a new cluster begins.
func configuredMembers(peers []config.Peer) (members []raftstore.Member) {
	for _, p := range peers {
		members = append(members, raftstore.Member{Peer: raftstore.Peer{Name: p.Node, Addr: p.Address}, Voter: true})
	}
	return members
}

// askHasData asks a member whether it has data of a cluster. It returns an error if the member answers but does not say.
func askHasData(ctx context.Context, cfg Config, m raftstore.Member) (answers, hasData bool, err error) {
	if r, _ := link.Probe(ctx, m.Addr); r != link.Alive {
		return false, false, nil
	}
	a, err := membership.QueryJoinState(ctx, toolDialer{cfg.Links.Cookie, cfg.Links.ClientTLS}, m.Addr, cfg.Node)
	switch hungUp := errors.Is(err, errHungUp); {
	case hungUp && cfg.BehindProxy:
		return false, false, nil
	case hungUp:
		return true, false, fmt.Errorf("%w. A proxy does that when its node is gone, but so does a running node with other "+
			"TLS settings; if you are sure that only a proxy is left, add --behind-proxy", err)
	case err != nil:
		return true, false, fmt.Errorf("%w; if the cluster's cookie is not %s, name it with --cookie-file", err, filepath.Join(cfg.DataDir, ".cookie"))
	}
	// A node in the state MetadataMissing belongs to a cluster, but lacks that cluster's metadata.
	return true, a.JoinState != raftstore.Empty && a.JoinState != raftstore.MetadataMissing, nil
}

var errHungUp = errors.New("it closed the connection during the handshake")

// toolDialer connects to other nodes as an operator's tool does, because the node's own listener is not open.
type toolDialer struct {
	cookie []byte
	tls    *tls.Config
}

// Dial implements membership.Dialer.
func (d toolDialer) Dial(ctx context.Context, addr string, proto link.Proto) (net.Conn, error) {
	conn, err := link.DialAuthenticated(ctx, addr, proto, d.cookie, d.tls)
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) {
		return nil, errHungUp
	}
	return conn, err
}
