package queuehost

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/vmihailenco/msgpack/v5"

	"warren/dataplane/base/info"
	"warren/dataplane/link"
	"warren/dataplane/queue/protocol"
)

// FrameSync is the kind of the frames of a synchronisation: queue id (uvarint), 1 if the message goes on in the next frame, part of a
// message of package mirror.
const FrameSync link.FrameKind = 38

// LaneSync is the lane of a queue's synchronisations on a link.
const LaneSync = 3

// What nodes ask each other about copies of queues. The names are never used for anything else.
const (
	callGrants     = "detector.grants-clear"
	callQueues     = "queue.info"
	callLetters    = "queue.letters-forgotten"
	callMove       = "mirror.move"
	callHolds      = "mirror.holds"
	callWatermarks = "mirror.watermarks"
	callSync       = "mirror.sync"
	callPeek       = "queue.peek"
)

// FiguresAtOnce is how many queues one question about figures may be about.
const FiguresAtOnce = 1000

type moveRequest struct {
	Queue uint64 `msgpack:"q"`
	To    string `msgpack:"t"`
}

type syncRequest struct {
	Queue uint64   `msgpack:"q"`
	Verb  SyncVerb `msgpack:"v"`
}

type lettersRequest struct {
	Queue     uint64              `msgpack:"q"`
	Positions []protocol.Position `msgpack:"p"`
}

// SyncVerb is what is asked of a synchronisation.
type SyncVerb uint8

const (
	// SyncLook changes nothing.
	SyncLook SyncVerb = iota
	// SyncBegin synchronises all mirrors that are not.
	SyncBegin
	// SyncCancel ends the synchronisation that is under way.
	SyncCancel
)

// SyncAnswer is how a queue's synchronisation stands.
type SyncAnswer struct {
	// Waiting is how many mirrors are to be synchronised because somebody asked for it.
	Waiting int `msgpack:"w"`
	// Was says whether a synchronisation was cancelled.
	Was bool `msgpack:"s"`
}

// Caller calls a method of a node, its own one included; see link.Transport.
type Caller interface {
	Call(ctx context.Context, node, method string, body []byte) ([]byte, error)
}

// Remote asks the hosts of all nodes about their copies of queues. An error is a *link.CallError if the other node refused.
type Remote struct {
	Caller
	// Self and Host, if set, are the node's name and its present host, which is asked for figures without a call: 10,000 queues would be
	// encoded and decoded for nothing.
	Self string
	Host func() *Host
}

// Move starts a planned move of a queue's master, which is on a node, to another node.
func (r Remote) Move(ctx context.Context, node string, queue uint64, to string) error {
	return r.ask(ctx, node, callMove, &moveRequest{queue, to}, nil)
}

// Sync asks the node of a queue's master to begin or to end a synchronisation, or how it stands.
func (r Remote) Sync(ctx context.Context, node string, queue uint64, verb SyncVerb) (a SyncAnswer, err error) {
	err = r.ask(ctx, node, callSync, &syncRequest{queue, verb}, &a)
	return a, err
}

// Messages is how many messages a node's copy of a queue holds.
func (r Remote) Messages(ctx context.Context, node string, queue uint64) (n int, err error) {
	err = r.exchange(ctx, node, callHolds, binary.AppendUvarint(nil, queue), &n)
	return n, err
}

// Watermark is how far a node's copy of a queue is.
func (r Remote) Watermark(ctx context.Context, node string, queue uint64) (w Watermark, err error) {
	err = r.exchange(ctx, node, callWatermarks, binary.AppendUvarint(nil, queue), &w)
	return w, err
}

// Figures are those of queues whose masters are on a node, at most FiguresAtOnce, in their order.
func (r Remote) Figures(ctx context.Context, node string, queues []uint64) (f []info.Figures, err error) {
	if r.Host != nil && node == r.Self {
		return figures(ctx, r.Host(), queues), nil
	}
	ctx, cancel := context.WithTimeout(ctx, figuresCallTimeout)
	defer cancel()
	err = r.ask(ctx, node, callQueues, queues, &f)
	if err == nil && len(f) != len(queues) {
		err = fmt.Errorf("%s answered for %d queues of %d", node, len(f), len(queues))
	}
	return f, err
}

// forgotten asks the master of a queue which of the dead letters at the positions it will never send again.
func (r Remote) forgotten(ctx context.Context, node string, queue uint64, ps []protocol.Position) (gone []protocol.Position, err error) {
	err = r.ask(ctx, node, callLetters, &lettersRequest{queue, ps}, &gone)
	return gone, err
}

// ask calls a method of a node with a question in msgpack, and decodes the reply into answer unless that is nil.
func (r Remote) ask(ctx context.Context, node, method string, question, answer any) error {
	body, err := msgpack.Marshal(question)
	if err != nil {
		return fmt.Errorf("call %s: %w", method, err)
	}
	return r.exchange(ctx, node, method, body, answer)
}

// exchange is ask for a body that is already encoded.
func (r Remote) exchange(ctx context.Context, node, method string, body []byte, answer any) error {
	b, err := r.Call(ctx, node, method, body)
	if err != nil || answer == nil {
		return err
	}
	if err := link.Unmarshal(b, answer); err != nil {
		return fmt.Errorf("read the answer of %s to %s: %w", node, method, err)
	}
	return nil
}

// Watermark says how much of its master's stream of operations a member of a queue has received, and has persisted. Window is how
// many bytes of the ring the member holds: for the master those that not all have received, and for a mirror those that it has not
// both passed on and persisted. Limit is the most that it may hold, or 0 if its version does not say.
type Watermark struct {
	Received  uint64 `msgpack:"r"`
	Persisted uint64 `msgpack:"p"`
	// Missing is how many messages that are older than its joining a mirror lacks, More that it may lack others.
	Missing int   `msgpack:"m"`
	More    bool  `msgpack:"o"`
	Window  int64 `msgpack:"w"`
	Limit   int64 `msgpack:"l"`
	// Sending: the link to the next member has not carried everything yet.
	Sending bool `msgpack:"s"`

	Stream *StreamCopy `msgpack:"t,omitempty"`
}
