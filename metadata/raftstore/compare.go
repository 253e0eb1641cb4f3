package raftstore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"warren/metadata/state"
)

// The same log must give the same state on every node. If it does not, for example after a bit flip in memory or a careful edit of the
// files, the nodes would give different answers for ever. So each node keeps hashes of its state, called marks, at indexes that are the
// same on all nodes, and the leader compares them periodically. The state that most nodes have counts as correct.

const (
	// markEvery is the distance between marks: the state is hashed before the command whose index crosses a multiple of it. On a quiet
	// cluster the present states are compared.
	markEvery = 4096
	marksKept = 4
	// minDiscardInterval is the minimum time between two occasions on which a node discards its metadata because its state differs. Without it, a
	// bug could make the node do so for ever.
	minDiscardInterval = time.Hour
)

// marks holds the newest hashes of this node's state. The hash at an index is that of the state after all commands before that index.
type marks struct {
	mu sync.Mutex
	at map[uint64][]byte
}

// put stores the hash of an image as the mark at index, and keeps only the newest marksKept marks.
func (m *marks) put(index uint64, image *state.Image) {
	data, err := image.Encode()
	if err != nil {
		return // the next snapshot will report the error
	}
	sum := sha256.Sum256(data)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.at == nil {
		m.at = map[uint64][]byte{}
	}
	m.at[index] = sum[:]
	for _, old := range slices.Sorted(maps.Keys(m.at))[:max(0, len(m.at)-marksKept)] {
		delete(m.at, old)
	}
}

// hashStateAsync hashes an image without holding up the log.
func (s *Store) hashStateAsync(index uint64, image *state.Image) {
	s.wg.Go(func() { s.marks.put(index, image) })
}

// all adds a mark for the present state, and returns a copy of all marks.
func (m *marks) all(f *fsm) map[uint64][]byte {
	f.mu.RLock()
	image, next := f.st.Image(), f.st.Index()+1
	f.mu.RUnlock()
	m.put(next, image)
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.at)
}

// compareLoop compares the states of the nodes at each Config.CompareEvery, until ctx ends with this node's leadership.
func (s *Store) compareLoop(ctx context.Context) {
	tick := time.NewTicker(s.cfg.CompareEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			s.compare(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// compare asks all nodes that run the same version for their marks, and notifies each node whose state differs from the majority's.
func (s *Store) compare(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	states := map[string]map[uint64][]byte{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, node := range s.sameVersion() {
		wg.Go(func() {
			marks, err := s.marksOf(ctx, node)
			if err != nil {
				s.log.Debug("node did not return its metadata checksum", "peer", node, "error", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			states[node] = marks
		})
	}
	wg.Wait()
	odd, index := findDivergentNodes(states)
	switch {
	case index == 0 || ctx.Err() != nil:
	case len(odd) == 0:
		s.log.Error("metadata differ between the nodes, and no majority agrees; compare export_definitions of each, and start "+
			"the wrong ones with an empty data directory", "nodes", slices.Sorted(maps.Keys(states)), "index", index)
	default:
		why := fmt.Sprintf("at index %d its state differs from that of most nodes", index)
		for _, node := range odd {
			s.log.Error("metadata of a node differ from those of the others", "peer", node, "index", index)
			if err := s.notifyDiverged(ctx, node, why); err != nil {
				s.log.Warn("could not tell the node that its metadata differ", "peer", node, "error", err)
			}
		}
	}
}

// sameVersion returns the nodes that are up and run the same software version as this one, including this one. Another version may encode the same
// state differently.
func (s *Store) sameVersion() (names []string) {
	s.View(func(st *state.State) {
		own, ok := st.Node(s.cfg.Self)
		for _, n := range st.Nodes() {
			if ok && n.Status.Up() && n.Versions.Software == own.Versions.Software {
				names = append(names, n.Name)
			}
		}
	})
	return names
}

// marksOf returns the marks of a node, which may be this one.
func (s *Store) marksOf(ctx context.Context, node string) (map[uint64][]byte, error) {
	if node == s.cfg.Self {
		return s.marks.all(s.fsm), nil
	}
	rep, err := s.askNode(ctx, node, request{Kind: kindMarks})
	return rep.Marks, err
}

// notifyDiverged tells a node, which may be this one, that its state differs from that of the majority.
func (s *Store) notifyDiverged(ctx context.Context, node, why string) error {
	if node == s.cfg.Self {
		s.handleDivergence(why)
		return nil
	}
	_, err := s.askNode(ctx, node, request{Kind: kindDiffers, Name: why})
	return err
}

// askNode sends a request to one particular node, which need not be the leader, and does not repeat it.
func (s *Store) askNode(ctx context.Context, node string, req request) (rep reply, err error) {
	data, err := encode(&req)
	if err != nil {
		return rep, err
	}
	answer, err := s.cfg.Forward(ctx, node, data)
	if err != nil {
		return rep, err
	}
	if err := msgpack.NewDecoder(bytes.NewReader(answer)).Decode(&rep); err != nil {
		return rep, fmt.Errorf("answer of %s: %w", node, err)
	}
	if rep.Retry {
		return rep, errors.New("the node does not support metadata checksums")
	}
	return rep, rep.err()
}

// findDivergentNodes finds the newest index at which the nodes' hashes differ, or 0 if they agree everywhere. odd are the nodes that differ
// from the majority there; it is empty if no hash has a majority.
func findDivergentNodes(states map[string]map[uint64][]byte) (odd []string, index uint64) {
	hashes := map[uint64]map[string][]string{} // nodes by index and hash
	for node, marks := range states {
		for i, h := range marks {
			if hashes[i] == nil {
				hashes[i] = map[string][]string{}
			}
			hashes[i][string(h)] = append(hashes[i][string(h)], node)
		}
	}
	for i, groups := range hashes {
		if len(groups) > 1 && i > index {
			index = i
		}
	}
	if index == 0 {
		return nil, 0
	}
	all, most := 0, 0
	for _, nodes := range hashes[index] {
		all, most = all+len(nodes), max(most, len(nodes))
	}
	if most <= all/2 {
		return nil, index
	}
	for _, nodes := range hashes[index] {
		if len(nodes) < most {
			odd = append(odd, nodes...)
		}
	}
	slices.Sort(odd)
	return odd, index
}

// handleDivergence handles the news that this node's state differs from the majority's: it treats the disk as damaged, so that the node gets the metadata
// anew. If the metadata were set aside within minDiscardInterval, it only logs an error, so that a bug causes no endless loop.
func (s *Store) handleDivergence(why string) {
	if info, err := os.Stat(s.cfg.Dir + asideSuffix); err == nil && time.Since(info.ModTime()) < minDiscardInterval {
		s.log.Error("this node's metadata differ from those of the others again; please report this as a bug", "reason", why)
		return
	}
	s.noteDamage(&DamageError{Where: s.cfg.Dir, What: "the state", Err: errors.New(strings.TrimSpace(why))})
}
