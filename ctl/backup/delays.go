package backup

import (
	"context"
	"fmt"
	"sync"
	"time"

	"warren/ctl/backup/archive"
	"warren/metadata/base/retry"
)

// A round outlasts faults for minutes before it fails. Meanwhile the cut grows old, and an operator wants to know why.

const (
	// explainAfter is how long a round lasts before it says what holds it up. It looks again each explainEvery.
	explainAfter = 5 * time.Second
	explainEvery = time.Second
	// silentAfter is for how long a node has answered none of its requests when it is named.
	silentAfter = 3 * time.Second
)

// Copying is the delay of a round that has met no fault.
const Copying = "it has much to copy for the line or for the directory's disk"

// delays knows what a cluster's requests wait for. Its methods may be called from any goroutine.
type delays struct {
	mu    sync.Mutex
	nodes map[string]*awaited
	// failure is that of the last request which any node could have answered.
	failure error
	// fault is the last one of queue, which is the oldest that had to be read again in this round.
	queue uint64
	fault string
}

// awaited is a node with requests under way, none of which has ended since a time.
type awaited struct {
	requests int
	since    time.Time
}

// await notes that a request to a node is under way, until ended is called.
func (d *delays) await(node string) (ended func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.nodes == nil {
		d.nodes = map[string]*awaited{}
	}
	if d.nodes[node] == nil {
		d.nodes[node] = &awaited{since: time.Now()}
	}
	a := d.nodes[node]
	a.requests++
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		a.requests, a.since = a.requests-1, time.Now()
		if a.requests == 0 {
			delete(d.nodes, node)
		}
	}
}

// note records the outcome of the last request that any node could have answered; nil means success.
func (d *delays) note(failure error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.failure = failure
}

// repeat records that a queue has to be read again because of its fault. Of several, the one with the lowest ID is named.
func (d *delays) repeat(q *source) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fault == "" || q.ID <= d.queue {
		d.queue, d.fault = q.ID, fmt.Sprintf("%s is read again: %v", archive.Name{VHost: q.VHost, Name: q.Name}, q.fault)
	}
}

// reason is the most pressing explanation of why the round takes long.
func (d *delays) reason() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	silent := ""
	for node, a := range d.nodes {
		if time.Since(a.since) >= silentAfter && (silent == "" || node < silent) {
			silent = node
		}
	}
	switch {
	case d.failure != nil:
		return fmt.Sprintf("it asks the primary again: %v", d.failure)
	case silent != "":
		return "it waits for an answer from " + silent
	case d.fault != "":
		return d.fault
	}
	return Copying
}

// explain is called when a round begins. Once the round has lasted explainAfter, it calls tell with each new reason for the
// delay. No call of tell outlasts stop.
func (d *delays) explain(ctx context.Context, tell func(reason string)) (stop func()) {
	d.mu.Lock()
	d.failure, d.fault = nil, ""
	d.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for told, pause := "", explainAfter; retry.Sleep(ctx, pause); pause = explainEvery {
			if now := d.reason(); now != told {
				told = now
				tell(now)
			}
		}
	})
	return func() { cancel(); watching.Wait() }
}
