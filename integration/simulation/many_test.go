package simulation

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"warren/bench/proc"
	"warren/ctl/admin"
)

// importQueues imports so many empty queues.
func (n *Node) importQueues(count int) error {
	var queues []string
	for i := range count {
		queues = append(queues, fmt.Sprintf(`{"name":"q%d","vhost":"/","durable":true,"auto_delete":false,"arguments":{}}`, i))
	}
	return n.importDefinitions(`{"queues":[` + strings.Join(queues, ",") + `]}`)
}

// allInSync waits until the node knows of so many queues, each with so many synchronised mirrors.
func (n *Node) allInSync(queues, mirrors int) {
	n.c.t.Helper()
	time.Sleep(5 * time.Second) // lists cost more than waiting
	n.c.await(time.Minute, "all queues have their mirrors", func() error {
		return n.Ask(func(ctx context.Context, a admin.Node) error {
			all, err := admin.ListCopies.All(ctx, a, admin.ObjectName{VHost: "/"})
			for _, q := range all {
				if len(q.Copies) <= mirrors || slices.ContainsFunc(q.Copies, func(c admin.Copy) bool { return !c.Synchronised }) {
					return fmt.Errorf("%+v", q)
				}
			}
			if err == nil && len(all) != queues {
				err = fmt.Errorf("there are %d queues", len(all))
			}
			return err
		})
	})
}

// effort is what a step costs the whole cluster.
type effort struct {
	goroutines int64 // at most, beyond those at rest
	lines      int   // of the log
}

// measure runs a step and logs its cost for each queue.
func (c *Cluster) measure(name string, queues int, step func()) effort {
	var before, after runtime.MemStats
	var most atomic.Int64
	runtime.ReadMemStats(&before)
	usual, lines, began, done := runtime.NumGoroutine(), strings.Count(c.log.text(), "\n"), proc.Self(), make(chan struct{})
	c.all.Go(func() {
		for ; !isDone(done) && c.client.alive(); time.Sleep(5 * time.Millisecond) {
			most.Store(max(most.Load(), int64(runtime.NumGoroutine()-usual)))
		}
	})
	step()
	close(done)
	took := proc.Self() - began
	runtime.GC()
	runtime.ReadMemStats(&after)
	e := effort{most.Load(), strings.Count(c.log.text(), "\n") - lines}
	c.t.Logf("%-8s %8s and %6d bytes allocated per queue; %5d goroutines, %5d lines of log; heap %d bytes per queue", name,
		took/time.Duration(queues), (after.TotalAlloc-before.TotalAlloc)/uint64(queues), e.goroutines, e.lines, after.HeapAlloc/uint64(queues))
	return e
}
