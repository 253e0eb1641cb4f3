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

// FrameSync is the kind of the frames that synchronise a mirror. A frame holds the queue's ID (uvarint), a byte that is 1 if the message
// continues in the next frame, and a part of a message of package mirror.
const FrameSync link.FrameKind = 38

// LaneSync is the lane that a queue's synchronisations use on the link between two nodes.
const LaneSync = 3

// The names of the remote calls between nodes that concern copies of queues. A name must never be reused for anything else.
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

// MaxFiguresPerCall is the most queues whose figures one call may request.
const MaxFiguresPerCall = 1000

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

// SyncVerb is the action that Remote.Sync requests for the synchronisation of a queue's mirrors.
type SyncVerb uint8

const (
	// SyncStatus only reports the state, and changes nothing.
	SyncStatus SyncVerb = iota
	// SyncBegin starts to synchronise all unsynchronised mirrors.
	SyncBegin
	// SyncCancel ends the synchronisation that is under way.
	SyncCancel
)

// SyncAnswer is the state of a queue's synchronisation, as Remote.Sync returns it.
type SyncAnswer struct {
	// Waiting is how many mirrors have a requested synchronisation pending.
	Waiting int `msgpack:"w"`
	// Cancelled says whether a synchronisation was cancelled.
	Cancelled bool `msgpack:"s"`
}

// Caller calls a method of a node, its own one included; see link.Transport.
type Caller interface {
	Call(ctx context.Context, node, method string, body []byte) ([]byte, error)
}

// Remote is the client side of the calls about copies of queues (masters and mirrors), and can ask any node. An error is a *link.CallError
// if the other node refused.
type Remote struct {
	Caller
	// Self and Host, if set, are this node's name and a function that returns its current Host. Figures then asks the local Host directly,
	// which spares encoding and decoding perhaps 10,000 queues.
	Self string
	Host func() *Host
}

// Move asks node, which has a queue's master, to start a planned move of that master to the node to.
func (r Remote) Move(ctx context.Context, node string, queue uint64, to string) error {
	return r.ask(ctx, node, callMove, &moveRequest{queue, to}, nil)
}

// Sync asks the node of a queue's master to begin or cancel a synchronisation, or to report its state.
func (r Remote) Sync(ctx context.Context, node string, queue uint64, verb SyncVerb) (a SyncAnswer, err error) {
	err = r.ask(ctx, node, callSync, &syncRequest{queue, verb}, &a)
	return a, err
}

// Messages returns how many messages a node's copy of a queue holds.
func (r Remote) Messages(ctx context.Context, node string, queue uint64) (n int, err error) {
	err = r.exchange(ctx, node, callHolds, binary.AppendUvarint(nil, queue), &n)
	return n, err
}

// Watermark returns the replication progress of a node's copy of a queue.
func (r Remote) Watermark(ctx context.Context, node string, queue uint64) (w Watermark, err error) {
	err = r.exchange(ctx, node, callWatermarks, binary.AppendUvarint(nil, queue), &w)
	return w, err
}

// Figures returns the statistics of up to MaxFiguresPerCall queues whose masters are on a node, in the order of queues.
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

// Watermark says how much of its master's stream of operations a copy of a queue has received, and has persisted. Window is how many bytes
// of that stream the copy is buffering. The master buffers the bytes that not all mirrors have received, and a mirror those that it has not
// both passed on and persisted. Limit is the most that the copy may buffer, or 0 if its version does not say.
type Watermark struct {
	Received  uint64 `msgpack:"r"`
	Persisted uint64 `msgpack:"p"`
	// Missing is how many messages from before its joining a mirror lacks. MayLackMore says that it may lack others too.
	Missing     int   `msgpack:"m"`
	MayLackMore bool  `msgpack:"o"`
	Window      int64 `msgpack:"w"`
	Limit       int64 `msgpack:"l"`
	// Sending says that the link to the next member of the ring still has data to transmit.
	Sending bool `msgpack:"s"`
	// WritesBacklog says that the copy has yet to write messages to disk that it had before an alteration. It has come to BacklogPosition.
	WritesBacklog   bool   `msgpack:"b,omitempty"`
	BacklogPosition uint64 `msgpack:"bp,omitempty"`

	Stream *StreamCopy `msgpack:"t,omitempty"` // the state of the copy, if the queue is a stream
}

// StreamCopy is the state of one copy of a stream. The copy holds the positions from First up to End, and may be read up to Safe, both
// exclusive.
type StreamCopy struct {
	First uint64 `msgpack:"f"`
	End   uint64 `msgpack:"e"`
	Safe  uint64 `msgpack:"s"`
	// Files is how many files on disk hold its messages, apart from the node's journal, which has the newest.
	Files int `msgpack:"n"`
}
