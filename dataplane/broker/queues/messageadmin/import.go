package messageadmin

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
)

const (
	// mostUploads is how many large messages may be arriving at once, and uploadTimeout how long each waits for its next piece.
	mostUploads   = 4
	uploadTimeout = time.Minute
)

// pieces holds the part received so far of a body that is too large for one request.
type pieces struct {
	body   []byte
	expiry *time.Timer
}

// Import publishes messages directly to a queue, in order, and waits for their confirms. Only command-line tools may use it. A request
// without messages only asks whether publishes are blocked, and how much the queue can take without a loss (Room). A request with an Upload
// carries one piece of a single large message, which is published with the last piece.
func (s *Service) Import(ctx context.Context, r selection.Import) (out selection.ImportResult, _ error) {
	out.MaxMessageSize = s.cfg.MaxMessageSize
	q, err := s.open(ctx, r.VHost, r.Queue)
	if err != nil {
		return out, err
	}
	if takesNoPublish(q.Name) {
		return out, door.Errorf(door.PreconditionFailed, "%s is the broker's own, and takes no publishes", nameOf(q))
	}
	if err := s.refuseIfSealed(); err != nil {
		return out, err
	}
	out.Blocked = cmp.Or(s.cfg.Alarm(), s.cfg.Quota(r.VHost))
	if len(r.Messages) == 0 && !r.AllowOverflow {
		out.Room, err = s.Room(ctx, q)
	}
	if out.Blocked != "" || len(r.Messages) == 0 {
		return out, err
	}
	if r.Upload != "" {
		if r.Messages[0].Body, err = s.appendUploadPiece(&r); err != nil || r.More {
			return out, err
		}
	}
	all, now := make([]message.Message, len(r.Messages)), s.cfg.Clock.Time()
	for i := range all {
		if all[i], err = r.Messages[i].AsPublished(now, s.cfg.MaxMessageSize); err != nil {
			return out, door.Errorf(door.PreconditionFailed, "%v", err)
		}
	}
	up, err := s.currentIncarnation()
	if err != nil {
		return out, err
	}
	err = s.changeUnlessSealed(func() (err error) {
		out.Refused, err = publish(ctx, up, backingqueue.ID(q.ID), all, !r.AllowOverflow)
		return err
	})
	return out, err
}

// appendUploadPiece appends a request's piece to its upload, and returns the body so far.
func (s *Service) appendUploadPiece(r *selection.Import) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, piece, upload := s.pieces[r.Upload], r.Messages[0].Body, r.Upload
	if p == nil && r.Offset == 0 && len(s.pieces) < mostUploads {
		p = &pieces{expiry: time.AfterFunc(uploadTimeout, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.pieces, upload)
		})}
		s.pieces[upload] = p
	}
	if p == nil || len(p.body) != r.Offset || int64(r.Offset+len(piece)) > s.cfg.MaxMessageSize {
		return nil, fmt.Errorf("a large message has come too slowly, or %d others are being imported; %w", mostUploads, ErrUnavailable)
	}
	p.body = append(p.body, piece...)
	if r.More {
		p.expiry.Reset(uploadTimeout)
	} else {
		p.expiry.Stop()
		delete(s.pieces, upload)
	}
	return p.body, nil
}

// publish publishes messages to a queue, and returns the indexes of those that the queue has refused. With spare, a full queue refuses the
// messages whatever its overflow setting is, so that they push no other message out.
func publish(ctx context.Context, up Incarnation, queue backingqueue.ID, all []message.Message, spare bool) (refused []int, _ error) {
	ctx, cancel := context.WithTimeout(ctx, taskWait)
	defer context.AfterFunc(up.Context, cancel)()
	publisher := queueproxy.NewPublisher(func(to queueproxy.Receiver) *queueproxy.Channel { return up.Proxies.NewOperatorChannel(to, spare) })
	defer publisher.Close(ctx)
	defer cancel() // runs before Close, so that Close does not wait
	for _, m := range all {
		if _, err := publisher.Publish(ctx, []*queueproxy.Proxy{up.Proxies.Proxy(queue)}, m); err != nil {
			return nil, err
		}
	}
	if err := publisher.AwaitAnswers(ctx); err != nil {
		return nil, err
	}
	for _, number := range publisher.Refused() {
		refused = append(refused, int(number-1))
	}
	return refused, nil
}
