package membership

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"warren/metadata/state"
)

// A disk that is older than its node (a restored backup, a snapshot of a machine, a disk that was swapped) lacks votes that the node
// gave, metadata that it confirmed and messages that it vouched for. So the node asks the others before it takes part, and looks
// into the metadata again once it has caught up; in both cases it ends rather than bring back what is no longer true.

// RescueCommand saves the messages of data directories. Whatever advises a step that loses messages names it first.
const RescueCommand = "'warren backup create BACKUP_DIR --from-data DATA_DIR...' (docs/operating/backup.md)"

// newestTimeout bounds how long a start waits for the other members' answers.
const newestTimeout = time.Second

// HoldsBack says whether this node has to ask the others before it votes: it was up before on this disk, or founded a cluster.
// The incarnations of any other disk come from its machine's clock, and say nothing about its age.
func (m *Members) HoldsBack() bool {
	id := m.cfg.Data.Identity()
	return m.cfg.Data.Found() > 0 && id.Up > 0 && !id.Joining
}

// AskAboutDisk asks all members that can be asked whether they know a newer incarnation of this node than its disk does, or have
// given it up: the error is an *UnwelcomeError then.
func (m *Members) AskAboutDisk() error {
	members, err := m.cfg.Data.Members()
	if err != nil {
		m.cfg.Log.Warn("cannot ask the other members about this node's disk", "error", err)
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), newestTimeout)
	defer cancel()
	var mu sync.Mutex
	newest, shunnedBy := uint64(0), ""
	var wg sync.WaitGroup
	for _, member := range members {
		if member.Node == m.cfg.Self {
			continue
		}
		wg.Go(func() {
			// One that does not run, or is of a version that does not know the question, says nothing about the disk.
			a, err := ask(ctx, m.cfg.Links, member.Address, question{Kind: askNewest, Node: m.cfg.Self})
			if err == nil {
				mu.Lock()
				newest = max(newest, a.Newest)
				if a.Shunned {
					shunnedBy = member.Node
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	if shunnedBy != "" {
		return m.shunnedBy(shunnedBy)
	}
	return m.checkDisk(newest)
}

// checkDisk compares the newest incarnation of this node that somebody knows with what its disk knows.
func (m *Members) checkDisk(known uint64) error {
	up := m.cfg.Data.Identity().Up
	if !m.HoldsBack() || known <= up {
		return nil
	}
	return &UnwelcomeError{fmt.Sprintf("the data directory %s is older than what the cluster knows of %s (the cluster has seen incarnation %d, "+
		"the disk only %d): restored from a backup? If the other nodes have lost their disks or are old copies too, first save the messages "+
		"of all copies with %s. Then move it away and start the node empty: it gets what the others have",
		m.cfg.DataDir, m.cfg.Self, known, up, RescueCommand)}
}

// CheckDisk looks into the metadata, once all of them are here, whether the disk is as new as the node, and incarnation is new.
func (m *Members) CheckDisk(incarnation uint64) error {
	var known, forgotten uint64
	m.metadata.View(func(s *state.State) {
		if r, ok := s.Node(m.cfg.Self); ok {
			known = r.Incarnation
		} else {
			forgotten = s.ForgottenIncarnation()
		}
	})
	if err := m.checkDisk(known); err != nil {
		return err
	}
	if known = max(known, forgotten); known >= incarnation { // the clock of a node that lost its disk is behind
		return errors.Join(fmt.Errorf("incarnation %d of this node is known already", known), m.cfg.Data.Skip(known))
	}
	return nil
}

// newestOf is the newest incarnation of another node that this one knows to have been proposed, also before its own start.
func (m *Members) newestOf(node string) (newest uint64) {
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

// CheckWitness refuses to make a witness of a node that has a place in a queue: what it holds, perhaps alone, could not be had any more.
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
	return &UnwelcomeError{fmt.Sprintf("warren.witness: %s has copies of %d queues, so it cannot become a witness. Start it without the key, "+
		"see that the queues have synchronised mirrors elsewhere, stop it, run forget_cluster_node %s on another node, move its data "+
		"directory %s away, and start it as a witness", self, places, self, dataDir)}
}
