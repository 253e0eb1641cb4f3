package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"warren/dataplane/link"
	"warren/metadata/base/retry"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// This file detects a disk that is older than its node, such as a restored backup, a snapshot of a machine, or a swapped disk. Such a disk
// lacks votes that the node has cast, metadata that it has acknowledged, and messages that it was trusted to have. The test is whether the
// cluster knows a newer incarnation of the node than the disk does. The node asks the other members before it takes part, and checks the
// metadata again once it has caught up. If the disk is outdated, the node starts again without its metadata, and none of its copies of
// queues counts as complete.

// ErrOutdated means that the node has to start again, because its data directory is older than the node's last incarnation.
var ErrOutdated = errors.New("the data directory is older than what the cluster knows of this node")

// RescueCommand is the command that saves the messages of data directories. Every text that advises a step which loses messages names it
// first.
const RescueCommand = "'warren backup create BACKUP_DIR --from-data DATA_DIR...' (docs/operating/backup.md)"

// newestTimeout bounds how long a start waits for the other members' answers.
const newestTimeout = time.Second

// MustVerifyDisk reports whether this node has to ask the other members before it votes. It has to if it was up before on this disk, or founded
// a cluster. The incarnation numbers on any other disk come from its machine's clock, and say nothing about the disk's age.
func (m *Members) MustVerifyDisk() bool {
	id := m.cfg.Data.Identity()
	return m.cfg.Data.IncarnationAtOpen() > 0 && id.Up > 0 && !id.Joining
}

// MayVote reports whether the node has asked about its disk, or does not need to.
func (m *Members) MayVote() bool { return m.asked.Load() }

// AskAboutDisk asks the members whether they know a newer incarnation of this node than its disk does, or have recovered the cluster
// without it. It returns ErrOutdated or a *RejectedError if so.
func (m *Members) AskAboutDisk() error {
	if !m.MustVerifyDisk() {
		m.asked.Store(true)
		return nil
	}
	members, err := m.cfg.Data.Members()
	if err != nil {
		m.cfg.Log.Warn("cannot ask the other members about this node's disk", "error", err)
	}
	var peers []link.Peer
	for _, member := range members {
		if member.Node != m.cfg.Self {
			peers = append(peers, link.Peer{Node: member.Node, Addr: member.Address})
		}
	}
	answered, err := m.askPeersAboutDisk(context.Background(), peers)
	m.asked.Store(err == nil && (answered || m.isOnlyVoter()))
	return err
}

func (m *Members) isOnlyVoter() bool {
	members, _ := m.metadata.Members() // after an error there are no members, and so no wait
	return !slices.ContainsFunc(members, func(o raftstore.Member) bool { return o.Voter && o.Name != m.cfg.Self })
}

// contactPoll is how often AskWhenCalled checks for contact with another member.
const contactPoll = 50 * time.Millisecond

// AskWhenCalled is AskAboutDisk for a node that has started before the other members. It waits for the first contact with one of them.
// Until then the node's vote could elect nobody anyway.
func (m *Members) AskWhenCalled(ctx context.Context) error {
	for !m.contacted.Load() && len(m.cfg.Links.Connected()) == 0 {
		if !retry.Sleep(ctx, contactPoll) {
			return ctx.Err()
		}
	}
	_, err := m.askPeersAboutDisk(ctx, m.Peers())
	err = cmp.Or(err, ctx.Err())
	m.asked.Store(err == nil)
	return err
}

// askPeersAboutDisk asks all peers at once for the newest incarnation of this node that they know, and compares it with the disk's. answered
// says whether any member of this cluster replied.
func (m *Members) askPeersAboutDisk(ctx context.Context, peers []link.Peer) (answered bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, newestTimeout)
	defer cancel()
	q := question{Kind: askNewest, Node: m.cfg.Self, Incarnation: m.cfg.Data.Identity().Incarnation}
	answers := make([]*answer, len(peers))
	var wg sync.WaitGroup
	for i, p := range peers {
		wg.Go(func() {
			// A member that does not answer says nothing about the disk.
			if a, err := ask(ctx, m.cfg.Links, p.Addr, q); err == nil {
				answers[i] = &a
			}
		})
	}
	wg.Wait()
	newest, runs, own := uint64(0), false, m.cfg.Data.Identity().Cluster
	for i, a := range answers {
		switch {
		case a == nil:
		case a.Excluded: // the cluster was recovered without this node
			return true, m.recoveredWithoutError(peers[i].Node)
		case a.Cluster == "" || own == "" || a.Cluster == own: // answers from other clusters are ignored
			answered, newest, runs = true, max(newest, a.Newest), runs || a.Runs
		}
	}
	return answered, m.compareIncarnations(newest, runs)
}

// compareIncarnations compares known, the newest incarnation of this node that the cluster knows, with Identity.Up, the newest that was
// proposed from this disk. If the known one is newer, the disk is marked as outdated. If that incarnation still runs on another disk
// (runs), this process gives way instead, or the two would take the node's name from each other for ever.
func (m *Members) compareIncarnations(known uint64, runs bool) error {
	up := m.cfg.Data.Identity().Up
	if !m.MustVerifyDisk() || known <= up {
		return nil
	}
	if runs {
		return &RejectedError{fmt.Sprintf("the data directory %s is older than what the cluster knows of %s (the cluster has seen "+
			"incarnation %d, the disk only %d), and that node still runs on another disk. To go on with this disk, stop the other node first",
			m.cfg.DataDir, m.cfg.Self, known, up)}
	}
	m.cfg.Log.Warn(ErrOutdated.Error()+"; the other members send the metadata again, and its messages go only to the queues "+
		"that have no other copy", "path", m.cfg.DataDir, "incarnation", known)
	return cmp.Or(m.cfg.Data.SetOutdated(known), ErrOutdated)
}

// CheckDisk checks the metadata, once the node has caught up. It fails if they know a newer incarnation than the disk does, or if the
// number incarnation has been used before.
func (m *Members) CheckDisk(incarnation uint64) error {
	var known, forgotten uint64
	runs := false
	m.metadata.View(func(s *state.State) {
		if r, ok := s.Node(m.cfg.Self); ok {
			known, runs = r.Incarnation, r.Status.Up()
		} else {
			forgotten = s.ForgottenIncarnation() // a new node may reuse a forgotten node's name
		}
	})
	if err := m.compareIncarnations(known, runs); err != nil {
		return err
	}
	known = max(known, forgotten)
	if known >= incarnation { // The node has lost its disk, and the clock from which it took the number is behind.
		return errors.Join(fmt.Errorf("incarnation %d of this node is known already", known), m.cfg.Data.SetIncarnationFloor(known))
	}
	return nil
}

// newestIncarnationOf returns the newest incarnation of another node that this node knows to have been proposed, including from before its own start.
func (m *Members) newestIncarnationOf(node string) (newest uint64) {
	m.metadata.View(func(s *state.State) {
		if r, ok := s.Node(node); ok {
			newest = r.Incarnation
		}
	})
	stored, err := m.cfg.Data.Members()
	if err != nil {
		m.cfg.Log.Warn("cannot read the members in the data directory", "error", err)
	}
	for _, member := range stored {
		if member.Node == node {
			newest = max(newest, member.Incarnation)
		}
	}
	return newest
}

// CheckWitness refuses to start a node as a witness, which stores no messages, if it is a member of a queue. Its messages, perhaps the only
// copies, would become inaccessible.
func (m *Members) CheckWitness() (err error) {
	m.metadata.View(func(s *state.State) { err = RefuseWitness(s, m.cfg.Self, m.cfg.DataDir) })
	return err
}

// RefuseWitness is CheckWitness for any metadata.
func RefuseWitness(s *state.State, self, dataDir string) error {
	places := 0
	for _, q := range s.Queues() {
		if _, ok := q.Member(self); ok {
			places++
		}
	}
	if places == 0 {
		return nil
	}
	return &RejectedError{fmt.Sprintf("warren.witness: %s has copies of %d queues, so it cannot become a witness. Start it without the key, "+
		"see that the queues have synchronised mirrors elsewhere, stop it, run forget_cluster_node %s on another node, move its data "+
		"directory %s away, and start it as a witness", self, places, self, dataDir)}
}
