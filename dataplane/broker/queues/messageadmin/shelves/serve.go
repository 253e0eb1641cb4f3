package shelves

import (
	"context"
	"errors"
	"math"
	"slices"

	"warren/dataplane/link"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/removed"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// This file answers the calls of a node that searches, from this node's shelf. All of them need the flag warren_0_9.

const (
	callSurvey    = "removed.survey"
	callList      = "removed.list"
	callScan      = "removed.scan"
	callCoverage  = "removed.coverage"
	callReplayed  = "removed.replayed"
	callMark      = "removed.mark"
	callReplaying = "removed.replaying"
	callKept      = "removed.kept"
)

var errBehind = errors.New("the node does not know the newest order to forget yet")

// Register serves the calls of all nodes.
func (c *Cluster) Register(handle func(method string, h link.CallHandler)) {
	handle(callSurvey, onShelf(c, c.survey))
	handle(callList, onShelf(c, list))
	handle(callCoverage, onShelf(c, coverage))
	handle(callReplayed, onShelf(c, replayed))
	handle(callMark, onShelf(c, mark))
	handle(callKept, onShelf(c, c.kept))
	handle(callReplaying, link.TypedHandler(c.isReplaying))
	scan := onShelf(c, c.scan)
	handle(callScan, func(ctx context.Context, from link.PeerID, body []byte) ([]byte, error) {
		release, err := c.cfg.Reserve(ctx)
		if err != nil {
			return nil, err
		}
		defer release()
		return scan(ctx, from, body)
	})
}

// onShelf returns the handler of a call that needs this node's shelf.
func onShelf[Q, A any](c *Cluster, serve func(*removed.View, Q) (A, error)) link.CallHandler {
	return link.TypedHandler(func(_ context.Context, q question[Q]) (a A, err error) {
		behind := false
		c.cfg.View(func(s *state.State) { behind = s.LastErasure() < q.Erasure })
		if behind {
			return a, errBehind
		}
		err = c.cfg.Shelf(func(v *removed.View) (err error) {
			a, err = serve(v, q.Body)
			return err
		})
		return a, err
	})
}

// queueName names the queues of one name or, without a name, all queues of a virtual host.
type queueName struct {
	VHost string `msgpack:"v"`
	Name  string `msgpack:"n"`
}

// surveyRequest asks for the first batchQueues queues whose IDs are above After.
type surveyRequest struct {
	Of     queueName           `msgpack:"o"`
	After  uint64              `msgpack:"a"`
	Causes backingqueue.Causes `msgpack:"c"`
	When   removed.Interval    `msgpack:"t"`
}

type surveyAnswer struct {
	Queues []removed.Queue `msgpack:"q"`
	// Messages estimates the selected messages of all queues, and Newest is the time of their last removal.
	Messages int        `msgpack:"m"`
	Newest   clock.Even `msgpack:"l"`
	Now      clock.Even `msgpack:"t"`
}

func (c *Cluster) survey(v *removed.View, r surveyRequest) (a surveyAnswer, _ error) {
	queues := slices.DeleteFunc(v.Queues(r.Of.VHost, r.Of.Name), func(q removed.Queue) bool { return uint64(q.ID) <= r.After })
	a.Queues, a.Now = queues[:min(len(queues), batchQueues)], c.cfg.Clock.Time()
	a.Messages, a.Newest = v.Estimate(r.Of.VHost, r.Of.Name, r.Causes, r.When)
	return a, nil
}

type listRequest struct {
	Filter removed.Filter   `msgpack:"f"`
	After  removed.Position `msgpack:"a"`
	Limit  int              `msgpack:"l"`
}

// listAnswer has a node's next messages, as far as they are of one epoch.
type listAnswer struct {
	Epoch uint64               `msgpack:"e"`
	Seqs  selection.VarintList `msgpack:"s"`
	Sizes selection.VarintList `msgpack:"b"` // of the records
	// Cut says that the node may have further messages of the epoch, and More that it may have further messages at all.
	Cut  bool `msgpack:"c"`
	More bool `msgpack:"m"`
}

func list(v *removed.View, r listRequest) (a listAnswer, _ error) {
	messages, err := v.List(r.Filter, r.After, r.Limit)
	for i := range messages {
		m := &messages[i]
		a.Epoch = messages[0].Epoch
		if m.Epoch != a.Epoch {
			break
		}
		a.Seqs, a.Sizes = append(a.Seqs, m.Seq), append(a.Sizes, uint64(m.RecordSize()))
	}
	a.Cut = len(a.Seqs) == r.Limit
	a.More = a.Cut || len(a.Seqs) < len(messages)
	return a, err
}

// scanRequest asks a node to carry out a step on some of the messages that it has listed. Span is how many it has listed from the first of
// them to the last.
type scanRequest struct {
	Filter removed.Filter       `msgpack:"f"`
	Name   string               `msgpack:"n"`
	Epoch  uint64               `msgpack:"e"`
	Seqs   selection.VarintList `msgpack:"s"`
	Span   int                  `msgpack:"l"`
	Step   selection.Step       `msgpack:"p"`
}

// scanAnswer concerns the requested messages up to the position Reached. Of those, the node no longer keeps the Gone ones, and cannot read
// the Damaged ones.
type scanAnswer struct {
	Found   selection.StepResult `msgpack:"f"`
	Reached uint64               `msgpack:"r"`
	Gone    selection.VarintList `msgpack:"g"`
	Damaged selection.VarintList `msgpack:"d"`
}

func (c *Cluster) scan(v *removed.View, r scanRequest) (a scanAnswer, _ error) {
	listed, err := v.List(r.Filter, removed.Position{Epoch: r.Epoch, Seq: r.Seqs[0] - 1}, r.Span)
	if err != nil {
		return a, err
	}
	a.Reached = r.Seqs[len(r.Seqs)-1]
	if n := len(listed); n == r.Span && listed[n-1].Epoch == r.Epoch { // a mirror that lagged may have noted more messages since its list
		a.Reached = min(a.Reached, listed[n-1].Seq)
	}
	isUnwanted := func(m removed.Message) bool { return m.Epoch != r.Epoch || !has(r.Seqs, m.Seq) }
	in := &cursor{view: v, messages: slices.DeleteFunc(listed, isUnwanted)}
	r.Step.Horizon.End, r.Step.Horizon.Epoch = math.MaxUint64, r.Epoch
	source := selection.Copy{
		Cursor: in, EpochOf: func(uint64) uint64 { return r.Epoch }, Calendar: c.cfg.Clock.Calendar(), RemovalOf: in.removalOf,
		Name: r.Name,
	}
	if a.Found, err = source.Scan(&r.Step); !a.Found.Done {
		a.Reached = a.Found.After
	}
	for _, seq := range r.Seqs {
		if next, ok := in.Next(seq); seq <= a.Reached && (!ok || next != seq) {
			a.Gone = append(a.Gone, seq)
		}
	}
	a.Damaged = in.damaged
	if len(a.Damaged) > 0 {
		c.cfg.Log.Warn("cannot read some removed messages", "queue", r.Name, "messages", len(a.Damaged), "error", in.failure)
	}
	return a, err
}

// has reports whether an ascending list has a position.
func has(seqs []uint64, seq uint64) bool {
	_, found := slices.BinarySearch(seqs, seq)
	return found
}

// cursor presents removed messages of one epoch as a queue's store does. It passes over the messages that it cannot read.
type cursor struct {
	view     *removed.View
	messages []removed.Message
	at       int // an index into messages
	damaged  []uint64
	failure  error
}

// from returns the messages from a position on. Callers go through the positions in order, so it looks near its last result.
func (c *cursor) from(seq uint64) []removed.Message {
	for c.at > 0 && c.messages[c.at-1].Seq >= seq {
		c.at--
	}
	for c.at < len(c.messages) && c.messages[c.at].Seq < seq {
		c.at++
	}
	return c.messages[c.at:]
}

func (c *cursor) removalOf(seq uint64) (backingqueue.Cause, clock.Even) {
	m := &c.from(seq)[0]
	return m.Cause, m.RemovedAt
}

// Next implements backingqueue.Cursor.
func (c *cursor) Next(from uint64) (seq uint64, ok bool) {
	rest := c.from(from)
	if len(rest) == 0 {
		return 0, false
	}
	return rest[0].Seq, true
}

// Get implements backingqueue.Cursor, for a position that Next has returned.
func (c *cursor) Get(seq uint64) (backingqueue.Entry, bool, error) {
	e, err := c.view.Read(c.from(seq))
	if err != nil {
		c.damaged, c.failure = append(c.damaged, seq), err
	}
	return e, err == nil, nil
}

// GetWithin implements backingqueue.Cursor, for a position that Next has returned.
func (c *cursor) GetWithin(seq uint64, most int64) (e backingqueue.Entry, beyond int64, ok bool, err error) {
	if size := int64(c.from(seq)[0].BodySize); size > most {
		return e, size, true, nil
	}
	e, ok, err = c.Get(seq)
	return e, 0, ok, err
}

// Release implements backingqueue.Cursor. The View owns the buffer.
func (*cursor) Release() {}

type coverageRequest struct {
	Queues selection.VarintList `msgpack:"q"`
	Causes backingqueue.Causes  `msgpack:"c"`
}

// queueCoverage is a node's coverage of one queue, for the causes of the search and for those that the default policy keeps.
type queueCoverage struct {
	Asked      removed.Coverage `msgpack:"a"`
	Unconsumed removed.Coverage `msgpack:"u"`
}

func coverage(v *removed.View, r coverageRequest) (all []queueCoverage, _ error) {
	for _, id := range r.Queues {
		queue := backingqueue.ID(id)
		all = append(all, queueCoverage{v.Coverage(queue, r.Causes), v.Coverage(queue, backingqueue.KeepUnconsumed.Causes())})
	}
	return all, nil
}

// positions lists messages of one queue and epoch, ascending.
type positions struct {
	Queue backingqueue.ID      `msgpack:"q"`
	Epoch uint64               `msgpack:"e"`
	Seqs  selection.VarintList `msgpack:"s"`
}

func (p *positions) at(i int) removed.Position {
	return removed.Position{Epoch: p.Epoch, Seq: p.Seqs[i]}
}

// replayed returns those of the messages that this node has marked.
func replayed(v *removed.View, p positions) (selection.VarintList, error) {
	marked := v.Replayed(p.Queue, p.at(0), p.at(len(p.Seqs)-1))[p.Epoch]
	return slices.DeleteFunc(p.Seqs, func(seq uint64) bool { return marked == nil || !marked.Contains(seq) }), nil
}

func mark(v *removed.View, p positions) (struct{}, error) {
	all := make([]removed.Position, len(p.Seqs))
	for i := range all {
		all[i] = p.at(i)
	}
	return struct{}{}, v.MarkReplayed(p.Queue, all)
}
