package server

import (
	"context"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// A shovel or a federation link deletes its buffer, the queue at its source, shortly after the command that has removed it. This file lets
// that command tell the operator which buffers in this cluster were kept with their messages.

const (
	// bufferPatience is how long a command waits for the deletion of buffers that have messages.
	bufferPatience = 3 * time.Second
	bufferPoll     = 50 * time.Millisecond
)

func (a deletedAdmin) awaitKeptBuffers(ctx context.Context, r admin.RemovedJobs) (rows []info.DeletedObject, _ error) {
	began := a.n.Now().Add(-r.Age - time.Second) // the second allows for the clock of the node that deletes a buffer
	a.awaitDeletion(ctx, a.buffersWithMessages(ctx, r))
	for _, t := range a.visibleTombstones(ctx) {
		if t.Deletion.Cause != state.CauseJobRemoved || !mayBeBufferOf(r, t.Queues[0].Queue) {
			continue
		}
		if row := a.describeDeletion(deletion{t, t.Queues[0]}); row.DeletedAt.After(began) {
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// mayBeBufferOf reports whether q has the name of a buffer of the removed jobs. A buffer's name ends with the virtual host of its shovel.
// That of a link contains the virtual host only if the buffer is in another one, and does not name the upstream.
func mayBeBufferOf(r admin.RemovedJobs, q *state.Queue) bool {
	if strings.HasPrefix(q.Name, state.FederationBuffer) {
		return r.Links && (q.Vhost == r.VHost || strings.Contains(q.Name, ":"+r.VHost+":"))
	}
	named := r.Shovel != "" && strings.HasPrefix(q.Name, state.ShovelBuffer+r.Shovel+" -> ")
	return (named || r.AllShovels && state.IsBuffer(q.Name)) && strings.HasSuffix(q.Name, ":"+r.VHost)
}

// buffersWithMessages returns the IDs of the existing buffers that may be kept when the removed jobs delete them.
func (a deletedAdmin) buffersWithMessages(ctx context.Context, r admin.RemovedJobs) (ids []uint64) {
	var buffers []*state.Queue
	a.n.View(func(s *state.State) {
		buffers = slices.DeleteFunc(s.Queues(), func(q *state.Queue) bool { return !mayBeBufferOf(r, q) })
	})
	ctx, cancel := context.WithTimeout(ctx, bufferPatience)
	defer cancel()
	_, _ = a.n.Masters.Figures(ctx, buffers, func(q *state.Queue, f info.Figures) error { // each queue gets a row, also without an answer
		if !f.Known || f.MessagesPersistent > 0 {
			ids = append(ids, q.ID)
		}
		return nil
	})
	return ids
}

// awaitDeletion waits until the queues are deleted, for at most bufferPatience.
func (a deletedAdmin) awaitDeletion(ctx context.Context, queues []uint64) {
	ctx, cancel := context.WithTimeout(ctx, bufferPatience)
	defer cancel()
	for {
		a.n.View(func(s *state.State) {
			queues = slices.DeleteFunc(queues, func(id uint64) bool {
				_, exists := s.QueueByID(id)
				return !exists
			})
		})
		if len(queues) == 0 || !retry.Sleep(ctx, bufferPoll) {
			return
		}
	}
}
