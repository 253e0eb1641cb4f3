package simulation

import (
	"bytes"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"warren/dataplane/backingqueue"
	"warren/dataplane/backingqueue/store"
	"warren/dataplane/info"
	"warren/dataplane/vfs"
)

// copyLedger knows what the queues of a history of copies owe their clients, and which disks have been seen to hold it.
type copyLedger struct {
	c    *Cluster
	last int
	// owed are the names of the messages that were confirmed, and neither delivered nor purged.
	owed map[string]bool
	// holders has for each message the nodes whose disks held it, each with its tenure of a place in the queue.
	holders map[string]map[*Node]int
}

// nextName names a new message. No name is the beginning of another.
func (l *copyLedger) nextName(queue string) string {
	l.last++
	return fmt.Sprintf("%s/%d;", queue, l.last)
}

func nameIn(body []byte) string { return string(body[:bytes.IndexByte(body, ';')+1]) }

func queueOfName(name string) string {
	queue, _, _ := strings.Cut(name, "/")
	return queue
}

func (l *copyLedger) owedBy(queue string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.owed)), func(name string) bool { return queueOfName(name) != queue })
}

// readable names the messages that a node which does not run can read. It opens a copy of the disk, since opening repairs.
func (l *copyLedger) readable(n *Node) (names []string) {
	t, files := l.c.t, vfs.NewMem()
	for _, p := range below(n.disk.mem, storeDir) {
		content, err := vfs.ReadFile(n.disk.mem, p)
		must(t, err)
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
			if e, held, _ := q.Get(seq); held { // a damaged message is not held
				names = append(names, nameIn(e.Message.Body))
			}
		}
	}
	return names
}

// noteDisk notes what a node holds that has just ended.
func (l *copyLedger) noteDisk(n *Node) {
	for _, name := range l.readable(n) {
		if l.holders[name] == nil {
			l.holders[name] = map[*Node]int{}
		}
		if tenure := l.c.witness.placements.tenure(queueOfName(name), n.Name()); tenure > 0 {
			l.holders[name][n] = tenure
		}
	}
}

// spoil flips a bit in each stored instance of the messages, on a node that does not run.
func (l *copyLedger) spoil(n *Node, names []string) {
	l.c.Note(fmt.Sprintf("the disk of %s damages %v", n.Name(), names))
	before := l.readable(n)
	for _, p := range below(n.disk.mem, storeDir) {
		if !holdsMessages(p) || strings.Contains(p, "/aside/") {
			continue
		}
		content, err := vfs.ReadFile(n.disk.mem, p)
		must(l.c.t, err)
		for _, name := range names {
			if at := bytes.LastIndex(content, []byte(name)); at >= 0 {
				must(l.c.t, n.disk.mem.FlipBit(p, int64(at), 0))
			}
		}
	}
	after := l.readable(n)
	for _, name := range before {
		if !slices.Contains(after, name) || slices.Contains(names, name) {
			delete(l.holders[name], n)
		}
	}
}

// judge is for a queue that has delivered all that it holds. What it still owes is lost.
func (l *copyLedger) judge(q info.Queue) {
	lost := l.owedBy(q.Name)
	l.c.Note(fmt.Sprintf("%s has lost %d messages, and counts %d (unknown: %t)", q.Name, len(lost), q.Lost, q.LostMore))
	if len(lost) > int(q.Lost) && !q.LostMore {
		l.c.t.Errorf("a loss is counted too low: %s counts %d messages, and lacks the %d confirmed ones %v", q.Name, q.Lost, len(lost), lost)
	}
	for _, name := range lost {
		for _, n := range l.c.Nodes {
			tenure, held := l.holders[name][n]
			if held && tenure == l.c.witness.placements.tenure(q.Name, n.Name()) && !l.c.quarantines(name) {
				l.c.t.Errorf("a good copy is discarded: %s held the confirmed message %s, which is neither delivered nor quarantined", n.Name(), name)
				return
			}
		}
	}
}
