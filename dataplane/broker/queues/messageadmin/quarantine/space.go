package quarantine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren/dataplane/link"
	"warren/dataplane/message"
	"warren/metadata/state"
)

// This file keeps a give-back from raising a resource alarm, which would block the publishers of all queues. Before each batch, the node asks
// all nodes that store the queue whether they can spare the batch. If one cannot, the give-back pauses until consumers have made room.

// callShortage asks a node what it lacks to store so many more bytes. The answer is a resource, or empty if the node lacks nothing.
const callShortage = "quarantine.shortage"

const (
	// shortageTimeout is how long a node has to answer callShortage.
	shortageTimeout = 5 * time.Second
	// messageOverhead is a generous estimate of what a stored message takes besides its content, in bytes.
	messageOverhead = 256
)

// resource is something that a node can lack, in the words of the log.
type resource string

const (
	diskSpace resource = "disk space"
	memory    resource = "memory"
)

// shortageError says that a node which stores the queue cannot spare the next message.
type shortageError struct {
	node  string
	lacks resource
}

// Error implements error.
func (e *shortageError) Error() string { return fmt.Sprintf("node %s is short of %s", e.node, e.lacks) }

// storedSize estimates how many bytes a message takes on each node that stores it.
func storedSize(m *message.Message) int64 {
	return int64(len(m.Body) + len(m.Properties) + len(m.Exchange) + len(m.RoutingKey) + messageOverhead)
}

// Register installs the handler that answers other nodes. The links must not have been started yet.
func (s *Salvager) Register(handleCall func(string, link.CallHandler)) {
	handleCall(callShortage, link.TypedHandler(func(_ context.Context, bytes int64) (resource, error) {
		if bytes < 0 {
			return "", fmt.Errorf("request for %d bytes", bytes)
		}
		return s.cfg.localShortage(bytes, s.cfg.Store.CanSpare), nil
	}))
}

// localShortage returns what this node lacks to store so many more bytes, or "". diskTakes decides for the disk.
func (c *Config) localShortage(bytes int64, diskTakes func(int64) bool) resource {
	switch {
	case !diskTakes(bytes):
		return diskSpace
	case !c.CanSpareMemory(bytes):
		return memory
	}
	return ""
}

// checkSpace returns a *shortageError unless all nodes that store a queue can spare so many bytes. shrinks says that the set frees its
// space on this node as it is given back. This node's disk then needs less room, so that a set does not keep itself from returning.
func (c *Config) checkSpace(ctx context.Context, q *state.Queue, bytes int64, shrinks bool) error {
	ctx, cancel := context.WithTimeout(ctx, shortageTimeout)
	defer cancel()
	for _, m := range q.Members {
		var lacks resource
		var err error
		switch {
		case m.State == state.MemberAway:
		case m.Node != c.Self:
			lacks, err = link.Ask[resource](ctx, c.Peers, m.Node, callShortage, bytes)
		case shrinks:
			lacks = c.localShortage(bytes, c.Store.CanRelocate)
		default:
			lacks = c.localShortage(bytes, c.Store.CanSpare)
		}
		if err != nil && !errors.Is(err, link.ErrUnknownMethod) { // a node of 0.8.0 cannot say, so only its alarms stop the give-back
			return fmt.Errorf("ask %s for room: %w", m.Node, err)
		}
		if lacks != "" {
			return &shortageError{m.Node, lacks}
		}
	}
	return nil
}

// takeSpace makes sure that the nodes of a queue can spare a message of an owed set, or fails with a *shortageError. It asks for a whole
// batch of messages of that size, and for less if the nodes cannot spare so much.
func (p *publisher) takeSpace(ctx context.Context, q *state.Queue, size int64) error {
	if p.spared < size {
		// The nodes' answers must include the publishes that are in flight.
		if err := p.awaitAndMarkConfirmed(ctx); err != nil {
			return err
		}
		messages := min(batchCount, int64(p.aside.Set.Messages-p.aside.Set.Published))
		for want := min(size*messages, batchBytes); p.spared < size; want /= 2 {
			want = max(want, size)
			err := p.cfg.checkSpace(ctx, q, want, len(p.aside.Damage) == 0)
			if _, short := errors.AsType[*shortageError](err); err == nil {
				p.spared = want
			} else if !short || want == size {
				return err
			}
		}
	}
	p.spared -= size
	return nil
}
