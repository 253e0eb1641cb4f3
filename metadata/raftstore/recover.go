package raftstore

import (
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"warren/metadata/state"
)

// stored gives access to the Raft files of a stopped node.
type stored struct {
	*checksummedDisk
	conf  *raft.Config
	trans raft.Transport
}

// openStored opens and verifies the files of a node that does not run, for the offline functions of hashicorp/raft. The caller closes the result.
func openStored(dir, self, addr string) (*stored, error) {
	disk, err := OpenFiles(dir, hclog.NewNullLogger())
	if damage := (*DamageError)(nil); errors.As(err, &damage) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%w (is the node still running?)", err)
	}
	log := &checksummedDisk{Disk: disk, dir: dir}
	if err := log.verifyEntries(false); err != nil { // hashicorp/raft panics at an entry that it cannot read
		return nil, errors.Join(err, disk.Close())
	}
	conf := raft.DefaultConfig()
	conf.LocalID, conf.Logger = raft.ServerID(self), hclog.NewNullLogger()
	_, trans := raft.NewInmemTransport(raft.ServerAddress(addr))
	return &stored{log, conf, trans}, nil
}

// Verify checks the files of a stopped node as Open would, and may repair them. Its arguments are Config.Dir, Cluster and HasChecksums. It
// returns a *DamageError for damage, and another error if a file cannot be opened.
func Verify(dir, cluster string, identified bool) error {
	disk, err := OpenFiles(dir, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	_, err = check(disk, Config{Dir: dir, Cluster: cluster, HasChecksums: identified, Logger: slog.New(slog.DiscardHandler)})
	return errors.Join(err, disk.Close())
}

// StoredMembers returns the members of the Raft group as recorded on the disk of a stopped node, or none if the node has no data. Its
// arguments are Config.Dir, Self and Addr.
func StoredMembers(dir, self, addr string) ([]Member, error) {
	s, err := openStored(dir, self, addr)
	if err != nil {
		return nil, err
	}
	if has, err := s.hasData(); err != nil || !has {
		return nil, errors.Join(err, s.Close())
	}
	c, err := raft.GetConfiguration(s.conf, newFSM(), s, s, s, s.trans)
	if err = errors.Join(err, s.Close()); err != nil {
		return nil, fmt.Errorf("read the members of the metadata group in %s: %w", dir, err)
	}
	var out []Member
	for _, srv := range c.Servers {
		out = append(out, Member{Peer{string(srv.ID), string(srv.Address)}, srv.Suffrage == raft.Voter})
	}
	return out, nil
}

// RecoveredTerm is the term of the last entry that Recover has found in dir. Of two logs, the one with the higher term
// is the newer, however long the other is.
func RecoveredTerm(dir string) (uint64, error) {
	s, err := openStored(dir, "", "")
	if err != nil {
		return 0, err
	}
	snapshots, err := s.List()
	if err = errors.Join(err, s.Close()); err != nil {
		return 0, fmt.Errorf("list the snapshots of the metadata in %s: %w", dir, err)
	}
	if len(snapshots) == 0 {
		return 0, fmt.Errorf("the metadata in %s were not recovered", dir)
	}
	return snapshots[0].Term, nil
}

// Bootstrap founds a new Raft group whose only member is a stopped node without data.
func Bootstrap(dir, self, addr string) error {
	// The directory may hold a term that the node has heard of, with which Raft would refuse to bootstrap.
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("create a metadata group: %w", err)
	}
	s, err := openStored(dir, self, addr)
	if err != nil {
		return err
	}
	err = raft.BootstrapCluster(s.conf, s, s, s, s.trans, singleVoterConfig(self, addr))
	if err = errors.Join(err, s.Close()); err != nil {
		return fmt.Errorf("create a metadata group in %s: %w", dir, err)
	}
	return nil
}

// singleVoterConfig returns the configuration of a group with a single voter.
func singleVoterConfig(self, addr string) raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(self), Address: raft.ServerAddress(addr)}}}
}

// Recover makes a stopped node the only member of its Raft group, under a new cluster ID. It applies all entries of the node's log,
// committed or not, and returns the resulting state. Decisions that the other nodes made without this node are lost, so Recover is only for
// when they will never return.
func Recover(dir, self, addr, clusterID string) (*state.State, error) {
	s, err := openStored(dir, self, addr)
	if err != nil {
		return nil, err
	}
	f := &recoveringFSM{fsm: newFSM(), clusterID: clusterID}
	err = raft.RecoverCluster(s.conf, f, s, s, s, s.trans, singleVoterConfig(self, addr))
	if err = errors.Join(err, s.Close()); err != nil {
		return nil, fmt.Errorf("recover the metadata in %s: %w", dir, err)
	}
	return f.st, nil
}

// recoveringFSM writes another cluster ID into the snapshot that ends the recovery, so that the old cluster, should it come back, is not
// mistaken for this one.
type recoveringFSM struct {
	*fsm
	clusterID string
}

// Snapshot implements raft.FSM.
func (f *recoveringFSM) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	image := f.st.Image().WithClusterID(f.clusterID)
	// If the feature flags allow it, all queues are marked as recovered, because they may lack messages that the lost nodes had confirmed.
	if f.st.NotesRecovery() {
		image = image.MarkRecovered()
	}
	return &fsmSnapshot{image}, nil
}
