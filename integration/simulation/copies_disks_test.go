package simulation

import (
	"bytes"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
)

// This file reads and destroys the disks in a history of copies.

// holding has the messages that one disk holds, by name, with their positions. A quarantined message has position 0.
type holding map[string]uint64

var copiedName = regexp.MustCompile(`q[a-z]/\d+;`)

// readDisk returns the intact messages on a node's disk. It opens a copy of the disk, because opening a store repairs it.
func (n *Node) readDisk() holding {
	synctest.Wait() // no write is half done
	t, files, held := n.c.t, memfs.New(), holding{}
	for _, p := range below(n.disk.mem, storeDir) {
		content, err := vfs.ReadFile(n.disk.mem, p)
		must(t, err)
		if strings.Contains(p, "/aside/") {
			for _, name := range copiedName.FindAll(content, -1) {
				held[string(name)] = 0
			}
		}
		must(t, files.MkdirAll(filepath.Dir(p)))
		must(t, vfs.WriteFile(files, p, content))
	}
	s, err := store.Open(store.Options{Dir: storeDir, FS: files, Passive: true, Budget: 16 << 20})
	must(t, err)
	defer s.Close()
	for _, id := range s.IDs() {
		q, _, err := s.Open(id, backingqueue.Options{Durable: true})
		must(t, err)
		for seq, ok := q.Next(0); ok; seq, ok = q.Next(seq + 1) {
			if e, intact, _ := q.Get(seq); intact {
				held[nameIn(e.Message.Body)] = seq
			}
		}
	}
	return held
}

// surviving returns the messages that some disk holds, unmounted volumes included. It leaves out what a node has of a
// queue in which that node has no place any more: placement has given such a copy up for others that were synchronised.
func (h *copyHistory) surviving() map[string]bool {
	names := map[string]bool{}
	for _, n := range h.c.Nodes {
		for name, position := range n.readDisk() {
			q, _ := h.c.witness.record(queueOfName(name))
			if _, member := q.Member(n.Name()); member || position == 0 {
				names[name] = true
			}
		}
		for name := range h.unmounted[n] {
			names[name] = true
		}
	}
	return names
}

// destroy runs a change that takes data from the disks of nodes that have ended. It releases the queues from the
// messages whose last instance the change destroys, and returns their names.
func (h *copyHistory) destroy(change func()) (gone []string) {
	h.excuse(unsoundDisk)
	time.Sleep(time.Second) // the running nodes sync what they have received
	before := h.surviving()
	change()
	after := h.surviving()
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if m := h.messages[name]; m.owed && !after[name] {
			m.owed = false
			gone = append(gone, name)
		}
	}
	if len(gone) > 0 {
		h.c.Note(fmt.Sprintf("no disk holds %v any more", gone))
		h.c.situations.reach(lastDiskDestroyed)
	}
	return gone
}

// removeMirrors has an operator clear a queue's policy, which deletes the mirrors' copies. If the master's disk has damaged a message
// unnoticed, that destroys its last intact instance. The queue is released from such a message, and must count it as lost. Only this and
// destroy excuse a loss.
func (h *copyHistory) removeMirrors(queue string) {
	insist(h.running(), admin.ClearPolicy, admin.ObjectName{VHost: "/", Name: queue})
	damaged := h.where(queue, func(m *ledgerEntry) bool { return m.owed && m.damaged })
	if len(damaged) == 0 {
		return
	}
	surviving := h.surviving()
	for _, name := range damaged {
		if m := h.messages[name]; !surviving[name] {
			h.c.Note("no disk holds " + name + " any more")
			m.owed, m.counted = false, true
		}
	}
}

// wipe empties the disk of a node that has ended.
func (h *copyHistory) wipe(n *Node) {
	h.c.Note(fmt.Sprintf("%s gets an empty disk", n.Name()))
	h.expectCounted(h.destroy(n.empty))
	// A copy that has missed a purge learns of it from the other copies, and this disk may have been the last that knew.
	for name := range h.surviving() {
		h.messages[name].purged = false
	}
}

// spoil flips a bit in each stored instance of the messages, on a node that has ended.
func (h *copyHistory) spoil(n *Node, names []string) {
	h.c.Note(fmt.Sprintf("the disk of %s damages %v", n.Name(), names))
	for _, name := range names {
		h.messages[name].damaged = true
	}
	h.expectCounted(h.destroy(func() {
		for _, p := range below(n.disk.mem, storeDir) {
			if !holdsMessages(p) || strings.Contains(p, "/aside/") {
				continue
			}
			content, err := vfs.ReadFile(n.disk.mem, p)
			must(h.c.t, err)
			for _, name := range names {
				if at := bytes.LastIndex(content, []byte(name)); at >= 0 {
					must(h.c.t, n.disk.mem.FlipBit(p, int64(at), 0))
				}
			}
		}
	}))
}

// takeVolume unmounts a directory of a node that has ended. The returned function mounts the volume again on the ended
// node, which hides for good what the node has stored in the directory meanwhile.
func (h *copyHistory) takeVolume(n *Node, dir string) (mount func()) {
	h.c.Note(fmt.Sprintf("%s loses its volume %s", n.Name(), dir))
	h.excuse(unsoundDisk)
	h.unmounted[n] = n.readDisk()
	setBack := n.unmount(dir)
	return func() {
		h.c.Note(fmt.Sprintf("%s gets its volume back", n.Name()))
		h.destroy(func() {
			setBack()
			delete(h.unmounted, n)
		})
	}
}

// absentBacklog returns the owed messages that a running queue lacks and that a stopped node or an unmounted volume
// holds. It records the situations that it finds. A copy has diverged if the master has another message at the
// position of such a message.
func (h *copyHistory) absentBacklog(queue string) (absent []string) {
	master := h.master(queue)
	if master == nil || !master.runs() {
		return nil
	}
	present, taken := master.readDisk(), map[uint64]bool{}
	for name, position := range present {
		taken[position] = taken[position] || position > 0 && queueOfName(name) == queue
	}
	diverged := 0
	for _, n := range h.c.Nodes {
		held := h.unmounted[n]
		if held == nil && !n.runs() {
			held = n.readDisk()
		}
		collides := false
		for _, name := range h.owedBy(queue) {
			position, holds := held[name]
			if _, has := present[name]; holds && !has {
				absent = append(absent, name)
				collides = collides || taken[position]
			}
		}
		if collides {
			diverged++
		}
	}
	if len(absent) > 0 {
		h.c.situations.reach(backlogAway)
	}
	if diverged > 0 {
		h.c.situations.reach(divergedCopy)
	}
	if diverged > 1 {
		h.c.situations.reach(severalDivergedCopies)
	}
	return absent
}
