//go:build soak

package life

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
)

// listedQueue is a queue as the HTTP API reports it.
type listedQueue struct {
	Type      string
	Messages  uint64
	Arguments struct {
		MaxPriority int `json:"x-max-priority"`
	}
}

func (l *life) lookUp(queue string) (q listedQueue, err error) {
	text, err := request(l.ctx, "GET", l.c.HTTPAddress(3)+"/api/queues/%2F/"+queue, "")
	if err == nil {
		err = json.Unmarshal([]byte(text), &q)
	}
	return q, err
}

// alterQueue follows docs/operating/altering.md, on a queue that has a backlog, a publisher and a consumer. The queue ends as a classic one
// again, so that the policy mirrors it for the rest of the life.
func (l *life) alterQueue(int) {
	queue := l.load.reshaped.name
	for _, step := range []struct {
		options []string
		kind    string // the queue's type afterwards
	}{
		{[]string{"--set", "x-max-priority=5"}, "classic"},
		{[]string{"--type", "quorum"}, "quorum"},
		{[]string{"--type", "classic"}, "classic"},
		{[]string{"--finish"}, "classic"},
	} {
		l.tool("rabbitmqctl", 3, append([]string{"alter_queue", queue}, step.options...)...)
		l.await(fmt.Sprintf("%s is a %s queue with priorities and a backlog", queue, step.kind), func() error {
			q, err := l.lookUp(queue)
			if err == nil && (q.Type != step.kind || q.Arguments.MaxPriority != 5 || q.Messages < smallBacklog/2) {
				return fmt.Errorf("it is %+v", q)
			}
			return err
		})
		l.settle()
	}
}

// deleteAndUndelete follows docs/operating/mistakes.md. The queue's publisher begins only afterwards, because a message for a deleted queue
// is confirmed and dropped.
func (l *life) deleteAndUndelete(int) {
	f := l.load.undeleted
	l.tool("rabbitmqctl", 3, "delete_queue", f.name)
	l.await(f.name+" is gone", func() error {
		if q, err := l.lookUp(f.name); !errors.Is(err, errNotFound) {
			return errors.Join(err, fmt.Errorf("it is %+v", q))
		}
		return nil
	})
	l.sleep(l.faultTime()) // the journal turns over meanwhile
	l.tool("rabbitmqctl", 1, "undelete", f.name)
	l.await(f.name+" is back with its backlog", func() error {
		q, err := l.lookUp(f.name)
		if err == nil && q.Messages != smallBacklog {
			return fmt.Errorf("it has %d of %d messages", q.Messages, smallBacklog)
		}
		return err
	})
	l.feed(f, 2, 1)
}

// replaceHosts gives one node after the other an empty disk. It comes after the rounds, so that these meet the stores that the previous
// release has written, and one process of node 3.
func (l *life) replaceHosts() {
	for _, i := range nodes {
		l.checkNoLoss() // a node's history of losses goes with its disk
		l.play(fault{"a host is replaced", node(i), (*life).replaceHost})
	}
}

// lackOfCopies are the doctor's findings under which a queue lacks a copy, or may.
var lackOfCopies = []string{
	"node_down", "node_starting", "queues_down", "queues_unknown", "sync_stalled", "queues_one_disk", "queues_short_of_copies",
}

// replaceHost follows "Replace a dead host" in docs/operating/recovery.md. No command fills the new copies.
func (l *life) replaceHost(victim int) {
	l.c.Kill(victim)
	l.t.must(l.volumes[victim].empty())
	l.sleep(l.faultTime())
	l.start(victim)
	l.tool("rabbitmqctl", victim, "await_startup")
	began := time.Now()
	l.await("the doctor lists no queue that lacks a copy", func() error {
		diagnosis, _, err := l.diagnose(victim)
		for _, f := range diagnosis.Findings {
			if slices.Contains(lackOfCopies, f.Kind) {
				err = errors.Join(err, fmt.Errorf("%s (%s)", f.Summary, f.Kind))
			}
		}
		return err
	})
	used, err := l.volumes[victim].used()
	l.t.must(err)
	l.t.figure("node %d has all its copies %.0f s after its start, in %.0f MiB", victim, time.Since(began).Seconds(), used/mebibyte)
	if used < deepBacklog*backlogBody {
		l.t.Errorf("the new disk of node %d has less than the deep backlog", victim)
	}
}
