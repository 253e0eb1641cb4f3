package queuehost

import (
	"context"
	"fmt"

	"warren/dataplane/queue/selection"
)

// PeekRequest asks for messages of a queue without removing them. Beginning at position From, it skips Skip messages and returns the next
// Count, with at most Truncate bytes of each body.
type PeekRequest struct {
	Queue    uint64 `msgpack:"q"`
	From     uint64 `msgpack:"f"`
	Skip     int    `msgpack:"s"`
	Count    int    `msgpack:"c"`
	Truncate int    `msgpack:"t"`
}

// PeekAnswer holds messages, and says where the next request should continue: at position Next, skipping Skip more messages. Next is 0 at
// the end of the queue.
type PeekAnswer struct {
	Messages []PeekedMessage `msgpack:"m"`
	Next     uint64          `msgpack:"n"`
	Skip     int             `msgpack:"s"`
	// Damaged says that the master has met a damaged message and is leaving the queue to another copy. The caller should ask the next
	// master.
	Damaged bool `msgpack:"d,omitempty"`
}

// PeekedMessage is one message. Properties are those of message.Message. Size is that of the whole body.
type PeekedMessage struct {
	Position   uint64 `msgpack:"p"`
	Delivered  bool   `msgpack:"d"`
	Unacked    bool   `msgpack:"u"` // the message is delivered and not acknowledged yet
	Exchange   string `msgpack:"x"`
	RoutingKey string `msgpack:"k"`
	Properties []byte `msgpack:"h"`
	Body       []byte `msgpack:"b"`
	Size       int    `msgpack:"z"`
	Returns    int    `msgpack:"r,omitempty"`
}

// Peek looks at messages of a queue whose master is on a node.
func (r Remote) Peek(ctx context.Context, node string, q PeekRequest) (a PeekAnswer, err error) {
	err = r.ask(ctx, node, callPeek, &q, &a)
	return a, err
}

// peek answers callPeek. It is one step of a search without conditions. If the master meets
// damage or its term ends, the answer tells the caller to ask the successor.
func (s Server) peek(ctx context.Context, q PeekRequest) (a PeekAnswer, _ error) {
	if min(q.Skip, q.Truncate) < 0 || q.Count < 1 {
		return a, fmt.Errorf("request for messages has a negative number, or asks for none: %+v", q)
	}
	r, err := s.read(ctx, q.Queue)
	if err != nil {
		return a, err
	}
	defer r.end()
	from := max(q.From, 1)
	found, err := r.scan(ctx, &selection.Step{
		Queue: q.Queue, Select: selection.Selection{After: from - 1, Limit: q.Count}, Skip: q.Skip, Detail: selection.Contents, Truncate: q.Truncate,
	})
	if err != nil && ctx.Err() == nil { // The master has met damage, or its term has ended meanwhile.
		return PeekAnswer{Next: from, Skip: q.Skip, Damaged: true}, nil
	}
	a.Skip = found.Skip
	if !found.Done {
		a.Next = found.After + 1
	}
	for _, hit := range found.Hits {
		c := hit.Content
		// The states after Delayed are those of messages that are out of the queue's hands, such as with a consumer.
		a.Messages = append(a.Messages, PeekedMessage{
			Position: hit.Seq, Delivered: c.Redelivered, Unacked: hit.State > selection.Delayed, Exchange: c.Exchange, RoutingKey: c.RoutingKey,
			Properties: c.Properties, Body: c.Body, Size: int(hit.Size), Returns: c.Returns,
		})
	}
	return a, err
}
