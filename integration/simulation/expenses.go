package simulation

import (
	"fmt"
	"sync/atomic"
	"time"
)

// Recovery and maintenance must cost about as much as the work that has caused them. So within each stretch of a history, the bytes that
// a node writes and the bytes that it sends must stay within a multiple of the bytes that were published, removed and missing.
const (
	// writtenMultiple covers the worst case that the histories contain: after the purge of one among four backlogs that share their files,
	// the janitor copies three times what was removed, and the publisher then writes as much as was removed.
	writtenMultiple = 3
	// sentMultiple covers a message that goes to its master's node, around the ring, and to a consumer's node.
	sentMultiple = 3
	// fixedAllowance covers the start of a node. A node may also copy one journal file in each stretch.
	fixedAllowance = 1 << 19
	// allowancePerSecond covers heartbeats, reports and statistics.
	allowancePerSecond = 16 << 10
)

// workload is the bytes of the message bodies that justify a node's expenses.
type workload struct {
	published atomic.Int64
	removed   atomic.Int64 // by consumers, purges and deletions
	missing   atomic.Int64 // from copies that have to be synchronised
}

// expenses is what a node has written to its disk and sent to the network.
type expenses struct {
	written, sent int64 // bytes
}

func (m *Machine) expenses() expenses {
	m.net.mu.Lock()
	defer m.net.mu.Unlock()
	return expenses{written: m.disk.written.Load(), sent: m.sent}
}

// expenseCheck compares the expenses of a cluster's nodes with the workload. Any goroutine may add to the workload.
type expenseCheck struct {
	workload
	nodes  []*Node
	began  time.Time
	before map[*Node]expenses
}

// checkExpenses begins the first stretch.
func (c *Cluster) checkExpenses() *expenseCheck {
	e := &expenseCheck{nodes: c.Nodes, began: time.Now(), before: map[*Node]expenses{}}
	for _, n := range e.nodes {
		e.before[n] = n.expenses()
	}
	return e
}

// endStretch judges the stretch of the history since the last call, and begins the next stretch.
func (e *expenseCheck) endStretch(name string) {
	published, removed, missing := e.published.Swap(0), e.removed.Swap(0), e.missing.Swap(0)
	work := published + removed + missing
	allowance := fixedAllowance + int64(time.Since(e.began).Seconds()*allowancePerSecond)
	e.began = time.Now()
	for _, n := range e.nodes {
		now := n.expenses()
		written, sent := now.written-e.before[n].written, now.sent-e.before[n].sent
		e.before[n] = now
		figures := fmt.Sprintf("%s: %s wrote %d kB and sent %d kB, for %d kB published, %d kB removed and %d kB missing",
			name, n.Name(), written/1000, sent/1000, published/1000, removed/1000, missing/1000)
		n.c.Note(figures)
		if written > writtenMultiple*work+allowance+n.c.o.JournalFileSize {
			n.c.t.Errorf("a node writes too much\n%s", figures)
		}
		if sent > sentMultiple*work+allowance {
			n.c.t.Errorf("a node sends too much\n%s", figures)
		}
	}
}
