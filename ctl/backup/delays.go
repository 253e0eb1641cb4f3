package backup

import (
	"context"
	"fmt"
	"sync"
	"time"

	"warren/ctl/backup/archive"
	"warren/metadata/base/retry"
)

// A standby follows its primary by making one backup after another, called rounds. A round retries faults for minutes before it fails, and
// meanwhile the standby falls behind. This file tells the operator what a slow round is waiting for.

const (
	// explainAfter is how long a round lasts before the reason for its delay is reported. The reason is checked again every explainEvery.
	explainAfter = 5 * time.Second
	explainEvery = time.Second
	// silentAfter is how long a node must have answered no request to be named as the reason.
	silentAfter = 3 * time.Second
)

// DelayCopying is the reason given for a slow round that has met no fault.
const DelayCopying = "it has much to copy for the line or for the directory's disk"

// delays tracks what the requests to a cluster are waiting for. Its methods may be called from any goroutine.
type delays struct {
	mu    sync.Mutex
	nodes map[string]*inFlight
	// failure is the error of the last request that any node could have answered.
	failure error
	// queue is the lowest ID of the queues that had to be read again in this round, and fault describes that queue's last fault.
	queue uint64
	fault string
}

// inFlight counts the requests in flight to a node. since is when the last one ended, or the first began.
type inFlight struct {
	requests int
	since    time.Time
}

// trackRequest notes that a request to a node is under way, until ended is called.
func (d *delays) trackRequest(node string) (ended func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.nodes == nil {
		d.nodes = map[string]*inFlight{}
	}
	if d.nodes[node] == nil {
		d.nodes[node] = &inFlight{since: time.Now()}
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
	return DelayCopying
}

// reportDelays is called when a round begins. Once the round has lasted explainAfter, it calls tellOperator with each new reason for the
// delay. No call of tellOperator outlasts stop.
func (d *delays) reportDelays(ctx context.Context, tellOperator func(reason string)) (stop func()) {
	d.mu.Lock()
	d.failure, d.fault = nil, ""
	d.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for told, pause := "", explainAfter; retry.Sleep(ctx, pause); pause = explainEvery {
			if now := d.reason(); now != told {
				told = now
				tellOperator(now)
			}
		}
	})
	return func() { cancel(); watching.Wait() }
}
