package simulation

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"

	"github.com/hashicorp/raft"

	"warren/dataplane/base/files/vfs"
	"warren/metadata/base/rwlock"
	"warren/metadata/raftstore"
)

// metadata is a node's part of the Raft group: on a disk, or as a process sees it.
type metadata struct {
	logs   []*raft.Log // ascending; a snapshot from the leader leaves a gap
	values map[string][]byte
	snaps  []*snapshot // the newest first
}

func (m *metadata) clone() *metadata {
	return &metadata{logs: slices.Clone(m.logs), values: maps.Clone(m.values), snaps: slices.Clone(m.snaps)}
}

func (m *metadata) find(index uint64) (at int, ok bool) {
	return slices.BinarySearchFunc(m.logs, index, func(l *raft.Log, index uint64) int { return cmp.Compare(l.Index, index) })
}

type snapshot struct {
	meta raft.SnapshotMeta
	data []byte
}

// metadataDisk is the raftstore.Disk of a process. hashicorp/raft ends its process when it cannot write its term; so a process that was killed
// goes on writing to its own copy, and nobody sees it.
type metadataDisk struct {
	p    *process
	disk *metadata // guarded by Disk.mu

	mu  rwlock.Mutex
	own *metadata

	applied uint64 // Raft applies one entry at a time
}

// openMetadata opens what dir holds. The file in it stands for its content, so that who removes it begins anew.
func openMetadata(p *process, dir string) (raftstore.Disk, error) {
	name := dir + "/raft.db"
	files := p.Files()
	if err := files.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("open metadata: %w", err)
	}
	d := p.on.disk
	_, err := vfs.ReadFile(files, name)
	if errors.Is(err, fs.ErrNotExist) { // the content goes first, or a kill would leave the new file with that of a removed one
		d.mu.Lock()
		d.metadata[dir] = &metadata{values: map[string][]byte{}}
		d.mu.Unlock()
		err = errors.Join(vfs.WriteFile(files, name, []byte("metadata")), files.SyncDir(dir))
	}
	if err != nil {
		return nil, fmt.Errorf("open metadata: %w", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	stored := d.metadata[dir]
	return &metadataDisk{p: p, disk: stored, own: stored.clone()}, nil
}

// write makes a change durable.
func (m *metadataDisk) write(change func(*metadata)) error {
	switch err := m.p.on.disk.syncMetadata(m.p); {
	case err == nil:
		m.p.on.disk.mu.Lock()
		change(m.disk)
		m.p.on.disk.mu.Unlock()
	case !errors.Is(err, errKilled):
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	change(m.own)
	return nil
}

func (m *metadataDisk) view(look func(*metadata)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	look(m.own)
}

// FirstIndex implements raft.LogStore.
func (m *metadataDisk) FirstIndex() (index uint64, err error) {
	m.view(func(d *metadata) {
		if len(d.logs) > 0 {
			index = d.logs[0].Index
		}
	})
	return index, nil
}

// LastIndex implements raft.LogStore.
func (m *metadataDisk) LastIndex() (index uint64, err error) {
	m.view(func(d *metadata) {
		if len(d.logs) > 0 {
			index = d.logs[len(d.logs)-1].Index
		}
	})
	return index, nil
}

// GetLog implements raft.LogStore.
func (m *metadataDisk) GetLog(index uint64, out *raft.Log) error {
	err := raft.ErrLogNotFound
	m.view(func(d *metadata) {
		if i, ok := d.find(index); ok {
			*out, err = *d.logs[i], nil
		}
	})
	return err
}

// StoreLog implements raft.LogStore.
func (m *metadataDisk) StoreLog(l *raft.Log) error { return m.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (m *metadataDisk) StoreLogs(logs []*raft.Log) error {
	kept := make([]*raft.Log, len(logs))
	for i, l := range logs {
		c := *l
		c.Data, c.Extensions = slices.Clone(l.Data), slices.Clone(l.Extensions)
		kept[i] = &c
	}
	return m.write(func(d *metadata) {
		for _, l := range kept {
			if i, ok := d.find(l.Index); ok {
				d.logs[i] = l
			} else {
				d.logs = slices.Insert(d.logs, i, l)
			}
		}
	})
}

// DeleteRange implements raft.LogStore.
func (m *metadataDisk) DeleteRange(from, to uint64) error {
	return m.write(func(d *metadata) {
		d.logs = slices.DeleteFunc(d.logs, func(l *raft.Log) bool { return from <= l.Index && l.Index <= to })
	})
}

var errNotFound = errors.New("not found") // the text that hashicorp/raft expects

// Set implements raft.StableStore.
func (m *metadataDisk) Set(key, value []byte) error {
	value = slices.Clone(value)
	return m.write(func(d *metadata) { d.values[string(key)] = value })
}

// Get implements raft.StableStore.
func (m *metadataDisk) Get(key []byte) (value []byte, err error) {
	m.view(func(d *metadata) { value = d.values[string(key)] })
	if value == nil {
		return nil, errNotFound
	}
	return value, nil
}

// SetUint64 implements raft.StableStore.
func (m *metadataDisk) SetUint64(key []byte, value uint64) error {
	return m.Set(key, fmt.Append(nil, value))
}

// GetUint64 implements raft.StableStore.
func (m *metadataDisk) GetUint64(key []byte) (value uint64, err error) {
	b, err := m.Get(key)
	if err == nil {
		_, err = fmt.Sscan(string(b), &value)
	}
	return value, err
}

// snapshots are kept as raft.FileSnapshotStore keeps them.
const snapshots = 2

type snapshotSink struct {
	of   *metadataDisk
	meta raft.SnapshotMeta
	buf  bytes.Buffer
}

// Create implements raft.SnapshotStore.
func (m *metadataDisk) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64,
	_ raft.Transport) (raft.SnapshotSink, error) {
	return &snapshotSink{of: m, meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%d-%d", term, index), Index: index, Term: term, Configuration: configuration,
		ConfigurationIndex: configurationIndex,
	}}, nil
}

func (s *snapshotSink) Write(b []byte) (int, error) { return s.buf.Write(b) }
func (s *snapshotSink) ID() string                  { return s.meta.ID }
func (s *snapshotSink) Cancel() error               { return nil }

// Close implements raft.SnapshotSink.
func (s *snapshotSink) Close() error {
	s.meta.Size = int64(s.buf.Len())
	kept := &snapshot{s.meta, s.buf.Bytes()}
	return s.of.write(func(d *metadata) {
		d.snaps = append([]*snapshot{kept}, slices.DeleteFunc(slices.Clone(d.snaps), func(o *snapshot) bool { return o.meta.ID == kept.meta.ID })...)
		d.snaps = d.snaps[:min(len(d.snaps), snapshots)]
	})
}

// List implements raft.SnapshotStore.
func (m *metadataDisk) List() (all []*raft.SnapshotMeta, err error) {
	m.view(func(d *metadata) {
		for _, s := range d.snaps {
			meta := s.meta
			all = append(all, &meta)
		}
	})
	return all, nil
}

// Open implements raft.SnapshotStore.
func (m *metadataDisk) Open(id string) (meta *raft.SnapshotMeta, r io.ReadCloser, err error) {
	err = fmt.Errorf("snapshot %s: %w", id, fs.ErrNotExist)
	m.view(func(d *metadata) {
		for _, s := range d.snaps {
			if s.meta.ID == id {
				found := s.meta
				meta, r, err = &found, io.NopCloser(bytes.NewReader(s.data)), nil
			}
		}
	})
	return meta, r, err
}

// Applied implements raftstore.Disk. This log cannot lose its end.
func (m *metadataDisk) Applied(index uint64) error {
	if a := m.p.on.net.agreement; a != nil {
		m.view(func(d *metadata) { a.check(m.p, d, m.applied, index) })
	}
	m.applied = index
	return nil
}

// Close implements raftstore.Disk.
func (m *metadataDisk) Close() error { return nil }

// Upgrade implements raftstore.Disk. The simulated log has one format.
func (*metadataDisk) Upgrade() {}
