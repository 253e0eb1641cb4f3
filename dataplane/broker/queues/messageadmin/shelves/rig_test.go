package shelves

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/link"
	"warren/dataplane/message"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/removed"
	"warren/dataplane/storage/store"
	"warren/metadata/base/clock"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// The nodes of a rig. The searches run on a.
const a, b, c = brokertest.Self, "rabbit@b", "rabbit@c"

// rig is three nodes with real stores, in virtual time. It plays their links and the guard of a search.
type rig struct {
	t     *testing.T
	meta  *brokertest.Metadata
	nodes map[string]*node

	mu    sync.Mutex
	calls map[string]int // by node and method

	held       []uint64 // the positions that every master holds
	failMaster func()   // if set, runs while a master is asked in vain
	isTenant   bool     // the user may not read earlier queues, nor the queue "secret"
	longest    int      // the most bytes of bodies in one step
	lastSteps  int
}

type node struct {
	*Cluster
	fs       *memfs.FS
	store    *store.Store
	copies   map[uint64]backingqueue.Queue
	handlers map[string]link.CallHandler
	isSilent bool
	isFull   bool
}

func withRig(t *testing.T, test func(*testing.T, *rig)) {
	brokertest.Run(t, func(t *testing.T) {
		r := &rig{t: t, meta: brokertest.NewMetadata(t, b, c), nodes: map[string]*node{}, calls: map[string]int{}}
		for _, name := range []string{a, b, c} {
			r.start(name)
		}
		time.Sleep(time.Minute)
		test(t, r)
	})
}

func now() clock.Even { return clock.Exact(time.Now()).Even }

func (r *rig) start(name string) {
	n := &node{fs: memfs.New(), copies: map[uint64]backingqueue.Queue{}, handlers: map[string]link.CallHandler{}}
	log := slog.New(slog.DiscardHandler)
	var err error
	n.store, err = store.Open(store.Options{Dir: "data", FS: n.fs, Log: log})
	must.Succeed(r.t, err)
	r.t.Cleanup(func() { _ = n.store.Close() })
	n.store.KeepRemoved(removed.Settings{
		Time: time.Hour, Bytes: 1 << 30, Now: func() (clock.Even, bool) { return now(), true },
		Exists: func(backingqueue.ID) bool { return true },
		Forgets: func(after uint64) (orders []removed.Forget) {
			r.meta.View(func(s *state.State) { orders = Orders(s.Erasures(after), now()) })
			return orders
		},
	}, now())
	n.Cluster = New(Config{
		Self: name, Log: log, View: r.meta.View, Propose: r.meta.Propose, Clock: clock.Standalone(time.Now), Peers: r,
		KeepingTime: time.Hour, Shelf: n.store.Removed().View, IsNearAlarm: func() bool { return n.isFull },
		Reserve: func(context.Context) (func(), error) { return func() {}, nil },
	})
	n.Register(func(method string, h link.CallHandler) { n.handlers[method] = h })
	r.nodes[name] = n
}

func (r *rig) Silent(node string) bool { return r.nodes[node].isSilent }

func (r *rig) Call(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	r.mu.Lock()
	r.calls[node+" "+method]++
	r.mu.Unlock()
	if r.nodes[node].isSilent {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	out, err := r.nodes[node].handlers[method](ctx, link.PeerID{}, body)
	if err != nil {
		return nil, &link.CallError{Node: node, Method: method, Text: err.Error()}
	}
	return out, nil
}

func (r *rig) MayRead(_ context.Context, name string, isEarlier bool) error {
	if r.isTenant && (isEarlier || name == "secret") {
		return errors.New("refused")
	}
	return nil
}

func (r *rig) StillHeld(context.Context, *state.Queue, uint64, []uint64) ([]uint64, error) {
	if r.failMaster != nil {
		r.failMaster()
		return nil, errors.New("no master answers")
	}
	return r.held, nil
}

// declare makes a queue whose copies on the given nodes keep its unconsumed messages from the start.
func (r *rig) declare(name string, nodes ...string) *state.Queue {
	q := r.meta.Declare(name, a)
	for _, n := range nodes {
		r.copyOf(q, n).NoteKeeping(backingqueue.Keeping{Keep: backingqueue.KeepUnconsumed, At: now(), FromStart: true})
	}
	return q
}

func (r *rig) copyOf(q *state.Queue, node string) backingqueue.Queue {
	n := r.nodes[node]
	if n.copies[q.ID] == nil {
		var err error
		n.copies[q.ID], _, err = n.store.Open(backingqueue.ID(q.ID), backingqueue.Options{Durable: true})
		must.Succeed(r.t, err)
	}
	return n.copies[q.ID]
}

// removal describes messages that pass through a copy. Each body is "QUEUE/POSITION", padded to the size.
type removal struct {
	cause backingqueue.Cause
	epoch uint64
	seqs  []uint64
	size  int
}

func span(first, last, step uint64) (seqs []uint64) {
	for seq := first; seq <= last; seq += step {
		seqs = append(seqs, seq)
	}
	return seqs
}

func (r *rig) purge(q *state.Queue, first, last uint64, nodes ...string) {
	r.remove(q, removal{cause: backingqueue.Purged, epoch: 1, seqs: span(first, last, 1)}, nodes...)
}

func (r *rig) remove(q *state.Queue, m removal, nodes ...string) {
	for _, n := range nodes {
		copy := r.copyOf(q, n)
		for _, seq := range m.seqs {
			body := fmt.Appendf(make([]byte, 0, m.size), "%s/%d", q.Name, seq)
			_, err := copy.Append(backingqueue.Entry{
				Seq: seq, Message: message.Message{Persistent: true, Body: body[:max(len(body), m.size)]},
			})
			must.Succeed(r.t, err)
		}
		_, err := copy.RemoveAndKeep([]backingqueue.Range{{First: 0, Last: 1 << 40}}, backingqueue.Removal{
			VHost: "/", Name: q.Name, Cause: m.cause, At: now(), EpochOf: func(uint64) uint64 { return m.epoch },
		})
		must.Succeed(r.t, err)
	}
}

func listing(queue string, causes backingqueue.Causes) selection.Search {
	return selection.Search{
		VHost: "/", Queue: queue, Removed: &selection.Removals{Causes: causes}, Detail: selection.Contents, Truncate: 1 << 30,
	}
}

var purged = backingqueue.CausesOf(backingqueue.Purged)

type result struct {
	bodies   []string
	ids      []selection.ID
	replayed int
	tally    selection.Tally
	selection.Caveats
}

// search runs a search to its end or its limit. Each step starts from a token, as over HTTP.
func (r *rig) search(s selection.Search) (out result) {
	r.t.Helper()
	for r.lastSteps = 1; ; r.lastSteps++ {
		search, err := r.nodes[a].Search(r.t.Context(), s, r)
		must.Succeed(r.t, err)
		found, _, err := search.Next(r.t.Context(), s.Select.Limit)
		must.Succeed(r.t, err)
		bytes := 0
		for i, hit := range found.Hits {
			out.bodies = append(out.bodies, strings.TrimRight(string(hit.Content.Body), "\x00"))
			out.ids = append(out.ids, found.ID(&found.Hits[i]))
			if bytes += len(hit.Content.Body); hit.Content.Replayed {
				out.replayed++
			}
		}
		r.longest = max(r.longest, bytes)
		out.tally.Merge(&found.Tally)
		out.Merge(&found.Removed.Caveats)
		limited := s.Select.Limit > 0
		if s.Select.Limit -= len(found.Hits) + found.Tally.Messages; found.Done || limited && s.Select.Limit <= 0 {
			return out
		} else if !limited {
			s.Select.Limit = 0
		}
		s.From, err = selection.ParseToken(found.Removed.Next.Token())
		must.Succeed(r.t, err)
		s.From.PageSize = found.Removed.Next.PageSize
	}
}

func bodies(queue string, seqs ...uint64) (all []string) {
	for _, seq := range seqs {
		all = append(all, fmt.Sprintf("%s/%d", queue, seq))
	}
	return all
}

// want checks that a search has found these bodies and is complete.
func (r *rig) want(got result, want ...[]string) {
	r.t.Helper()
	if all := slices.Concat(want...); !slices.Equal(got.bodies, all) || !got.IsComplete() {
		r.t.Errorf("found %d messages %.200s with %+v, want %d: %.200s", len(got.bodies), fmt.Sprint(got.bodies), got.Caveats, len(all),
			fmt.Sprint(all))
	}
}
