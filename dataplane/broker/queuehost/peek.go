package queuehost

import (
	"context"
	"errors"
	"fmt"
	"math"

	"warren/dataplane/backingqueue"
	"warren/dataplane/link"
	"warren/dataplane/queue"
	"warren/metadata/state"
)

// PeekRequest asks for messages of a queue that stay in it: from position From on, Count of them after the next Skip, with Truncate bytes of
// each body at most.
type PeekRequest struct {
	Queue    uint64 `msgpack:"q"`
	From     uint64 `msgpack:"f"`
	Skip     int    `msgpack:"s"`
	Count    int    `msgpack:"c"`
	Truncate int    `msgpack:"t"`
}

// PeekAnswer has messages, and where to go on: from position Next, after Skip more messages. Next is 0 at the end of the queue.
type PeekAnswer struct {
	Messages []Peeked `msgpack:"m"`
	Next     uint64   `msgpack:"n"`
	Skip     int      `msgpack:"s"`
	// Damaged: the master has met a damaged message and leaves the queue to another copy. Ask its successor.
	Damaged bool `msgpack:"d,omitempty"`
}

// Peeked is one message. Properties are those of message.Message. Size is that of the whole body.
type Peeked struct {
	Position   uint64 `msgpack:"p"`
	Delivered  bool   `msgpack:"d"`
	Taken      bool   `msgpack:"u"` // somebody has it and has not acknowledged it yet
	Exchange   string `msgpack:"x"`
	RoutingKey string `msgpack:"k"`
	Properties []byte `msgpack:"h"`
	Body       []byte `msgpack:"b"`
	Size       int    `msgpack:"z"`
	Returns    int    `msgpack:"r,omitempty"`
}

// ErrOldPeer: a node's version cannot do what it is asked.
var ErrOldPeer = errors.New("the node runs an older version")

// Peek looks at messages of a queue whose master is on a node.
func (r Remote) Peek(ctx context.Context, node string, q PeekRequest) (a PeekAnswer, err error) {
	err = r.ask(ctx, node, callPeek, &q, &a)
	if errors.Is(err, link.ErrUnknownMethod) {
		err = fmt.Errorf("%s: %w", node, ErrOldPeer)
	}
	return a, err
}

// peek lets the reader of a history wait while other copies are searched for a lost message: a binding gets its replay only once.
func (c *queueCopy) peek(r PeekRequest) (PeekAnswer, error) {
	a, err := peek(c.process, r)
	if err == nil && state.IsHistoryQueue(c.q.Name) && (c.damage.reported.Load() || !c.mayPass(r.From, math.MaxUint64, false)) {
		return PeekAnswer{Next: max(r.From, 1), Skip: r.Skip, Damaged: true}, nil
	}
	return a, err
}

// peek is called by the actor. What it returns has no bytes of the store's.
func peek(p *queue.Process, r PeekRequest) (a PeekAnswer, err error) {
	if min(r.Skip, r.Count, r.Truncate) < 0 {
		return a, fmt.Errorf("request for messages has a negative number: %+v", r)
	}
	messages, next, skip, err := p.Peek(r.From, r.Skip, r.Count)
	if errors.Is(err, backingqueue.ErrDamaged) {
		return PeekAnswer{Next: max(r.From, 1), Skip: r.Skip, Damaged: true}, nil
	}
	a.Next, a.Skip = next, skip
	for _, m := range messages {
		body := m.Message.Body
		a.Messages = append(a.Messages, Peeked{
			Position: m.Seq, Delivered: m.Delivered, Taken: m.Taken, Exchange: m.Message.Exchange, RoutingKey: m.Message.RoutingKey,
			Properties: append([]byte(nil), m.Message.Properties...), Body: append([]byte(nil), body[:min(len(body), r.Truncate)]...), Size: len(body),
			Returns: m.Returns,
		})
	}
	return a, err
}
