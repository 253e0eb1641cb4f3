package queuehost

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"

	"github.com/vmihailenco/msgpack/v5"

	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/broker/queues/deadletter"
	"warren/dataplane/link"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// Links is the part of link.Transport with which a Server registers its handlers.
type Links interface {
	HandleCall(method string, h link.CallHandler)
	HandleFrame(kind link.FrameKind, h func(from link.PeerID, body []byte))
	Reset(node string)
}

// Server answers other nodes' calls about this node's copies of queues, for as long as the node runs. Remote is its client side.
type Server struct {
	Links  Links
	Leases Leases
	Log    *slog.Logger
	// Host returns the Host of the node's current incarnation, or nil while there is none.
	Host func() *Host
}

// Register installs the server's handlers. The links must not have been started yet.
func (s Server) Register() {
	s.Links.HandleFrame(FrameSync, s.syncFrame)
	s.Links.HandleCall(callGrants, func(ctx context.Context, _ link.PeerID, body []byte) ([]byte, error) {
		index, _ := binary.Uvarint(body)
		return nil, waitGrantsClear(ctx, s.Leases, index)
	})
	s.registerPeers()
	s.Links.HandleCall(callOffers, s.offers)
	s.Links.HandleCall(callCandidates, s.candidates)
	s.Links.HandleCall(callSoundLinks, s.soundLinks)
	s.Links.HandleCall(callQueues, s.figures)
	s.Links.HandleCall(callLetters, s.letters)
	s.Links.HandleCall(callMove, s.move)
	s.Links.HandleCall(callSync, s.sync)
	s.Links.HandleCall(callPeek, link.TypedHandler(s.peek))
	s.Links.HandleCall(callSearch, link.TypedHandler(s.search))
	s.Links.HandleCall(callSettle, link.TypedHandler(s.settle))
	s.Links.HandleCall(callUsage, link.TypedHandler(s.usage))
	s.Links.HandleCall(callHoldings, s.holdings)
	s.Links.HandleCall(callKeys, link.TypedHandler(s.keys))
	copyaccess.Register(s.Links.HandleCall, func() *copyaccess.Copies {
		if h := s.Host(); h != nil {
			return h.Copies()
		}
		return nil
	})
	// The answer is how many messages the copy stores, or -1 if its replica is not open.
	s.Links.HandleCall(callHolds, func(ctx context.Context, _ link.PeerID, body []byte) ([]byte, error) {
		return answer(ctx, s, body, func(c *queueCopy) (int, error) {
			if c.replica == nil {
				return -1, nil
			}
			return c.replica.Store().Stats().Messages, nil
		})
	})
	s.Links.HandleCall(callWatermarks, func(ctx context.Context, _ link.PeerID, body []byte) ([]byte, error) {
		return answer(ctx, s, body, func(c *queueCopy) (*Watermark, error) {
			w := c.watermark()
			w.Stream = c.streamCopy()
			return &w, nil
		})
	})
}

var errNoQueue = errors.New("request without queue ID")

// copy finds this node's copy of a queue.
func (s Server) copy(id uint64) (*queueCopy, error) {
	if h := s.Host(); h != nil {
		if c := h.copy(backingqueue.ID(id)); c != nil {
			return c, nil
		}
	}
	return nil, copyaccess.ErrNoCopy
}

// answer runs f in the actor of the copy whose queue ID the body holds, and encodes the result.
func answer[T any](ctx context.Context, s Server, body []byte, f func(*queueCopy) (T, error)) ([]byte, error) {
	id, size := binary.Uvarint(body)
	if size <= 0 {
		return nil, errNoQueue
	}
	c, err := s.copy(id)
	if err != nil {
		return nil, err
	}
	a, err := ask(ctx, c, func() (T, error) { return f(c) })
	if err != nil {
		return nil, err
	}
	return msgpack.Marshal(a)
}

// move answers callMove: it starts a planned move of a master on this node, and does not wait for its end.
func (s Server) move(ctx context.Context, _ link.PeerID, body []byte) ([]byte, error) {
	var r moveRequest
	if err := link.Unmarshal(body, &r); err != nil {
		return nil, fmt.Errorf("read a request to move a master: %w", err)
	}
	c, err := s.copy(r.Queue)
	if err != nil {
		return nil, err
	}
	_, err = ask(ctx, c, func() (struct{}, error) { return struct{}{}, c.moves.to(r.To) })
	return nil, err
}

// sync answers callSync: it begins or cancels a synchronisation of a master on this node, and says how many requested mirrors
// still wait.
func (s Server) sync(ctx context.Context, _ link.PeerID, body []byte) ([]byte, error) {
	var r syncRequest
	if err := link.Unmarshal(body, &r); err != nil {
		return nil, fmt.Errorf("read a request about a synchronisation: %w", err)
	}
	c, err := s.copy(r.Queue)
	if err != nil {
		return nil, err
	}
	a, err := ask(ctx, c, func() (a SyncAnswer, err error) {
		if !c.isActingMaster() {
			return a, copyaccess.ErrNotMaster
		}
		switch r.Verb {
		case SyncBegin:
			_, err = c.replica.SyncQueue()
		case SyncCancel:
			a.Cancelled, err = c.replica.CancelSync()
		}
		if !c.check(err) { // the copy has failed, and its replica is closed
			return a, err
		}
		a.Waiting = c.replica.PendingSyncRequests()
		return a, nil
	})
	if err != nil {
		return nil, err
	}
	return msgpack.Marshal(&a)
}

// letters answers callLetters with those of the dead letters that the queue will never send again. If no master here can tell, the
// answer is empty.
func (s Server) letters(ctx context.Context, _ link.PeerID, body []byte) ([]byte, error) {
	var r lettersRequest
	if err := link.Unmarshal(body, &r); err != nil {
		return nil, fmt.Errorf("read a dead-letter request: %w", err)
	}
	if len(r.Positions) > deadletter.MaxPositions {
		return nil, fmt.Errorf("request for %d dead letters exceeds the limit of %d", len(r.Positions), deadletter.MaxPositions)
	}
	var gone []protocol.Position
	if c, err := s.copy(r.Queue); err == nil && c.master.Load() {
		// After an error the answer is empty, and the caller asks again.
		gone, _ = ask(ctx, c, func() ([]protocol.Position, error) { return c.letters.forgotten(r.Positions), nil })
	}
	return msgpack.Marshal(gone)
}

// figures answers callQueues with the statistics of the requested queues.
func (s Server) figures(ctx context.Context, _ link.PeerID, body []byte) ([]byte, error) {
	ids, err := decodeQueueIDs(body)
	if err != nil {
		return nil, err
	}
	return link.Marshal(figures(ctx, s.Host(), ids))
}

// decodeQueueIDs decodes the IDs of the queues that a request is about, at most MaxFiguresPerCall.
func decodeQueueIDs(body []byte) (ids []uint64, err error) {
	if err := link.Unmarshal(body, &ids); err != nil {
		return nil, fmt.Errorf("read a request for queues: %w", err)
	}
	if len(ids) > MaxFiguresPerCall {
		return nil, fmt.Errorf("request for %d queues exceeds the limit of %d", len(ids), MaxFiguresPerCall)
	}
	return ids, nil
}

// syncFrame handles a frame of a synchronisation: the queue's ID as a varint, a byte that is 1 if more parts of the message follow, and the
// part. A malformed frame resets the link.
func (s Server) syncFrame(from link.PeerID, body []byte) {
	id, size := binary.Uvarint(body)
	if size <= 0 || len(body) == size {
		s.Log.Error("synchronisation frame without queue ID, closing peer link", "peer", from.Node)
		s.Links.Reset(from.Node)
		return
	}
	h := s.Host()
	if h == nil {
		return
	}
	node := protocol.NodeID{Name: from.Node, Incarnation: from.Incarnation}
	if err := h.takeSyncPart(node, backingqueue.ID(id), body[size+1:], body[size] == 1); err != nil {
		s.Log.Error("bad synchronisation message, closing peer link", "peer", from.Node, "error", err)
		s.Links.Reset(from.Node)
	}
}
