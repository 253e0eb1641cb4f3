package mqttsession

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// lookupTimeout limits the wait for a table's master.
const lookupTimeout = 30 * time.Second

// ensureTable finds or declares a table.
func (s *Service) ensureTable(ctx context.Context, vhost, name string) (*state.Queue, error) {
	if _, exists := s.cfg.Routes.Queue(vhost, name); !exists {
		cmd, err := s.cfg.Sessions.QueueCommand(vhost, declare.TableDeclaration(name), state.Owner{})
		if err == nil {
			_, err = s.cfg.Node.Propose(ctx, cmd)
		}
		if errors.Is(err, state.ErrLimit) {
			return nil, door.Errorf(door.PreconditionFailed, "%v", err).OfKind(door.LimitReached)
		}
		if err != nil {
			return nil, fmt.Errorf("declare queue '%s' in vhost '%s': %w", name, vhost, err)
		}
	}
	q, exists := s.cfg.Routes.Queue(vhost, name)
	if !exists || !q.IsTable() {
		return nil, door.Errorf(door.NotFound, "queue '%s' in vhost '%s' was deleted just now, or is not the broker's own", name, vhost)
	}
	return q, nil
}

// lookup reads one page of a table, with every change that was confirmed before. A table that does not exist has no rows.
func (s *Service) lookup(ctx context.Context, vhost, name string, r copyaccess.LookupRequest) (a copyaccess.LookupAnswer, err error) {
	if _, exists := s.cfg.Routes.Queue(vhost, name); !exists {
		return a, nil
	}
	ctx, cancel := s.cfg.Stalls.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for {
		a, err = s.tryLookup(ctx, vhost, name, r)
		if errors.Is(err, protocol.ErrDown) {
			return a, door.Errorf(door.NotFound, "queue '%s' in vhost '%s' is down; 'rabbitmqctl why' says what it waits for", name, vhost)
		}
		if err == nil {
			return a, nil
		}
		if !retry.Sleep(ctx, retryPause) {
			return a, fmt.Errorf("read queue '%s' in vhost '%s': %w", name, vhost, err)
		}
	}
}

// tryLookup makes one attempt of lookup.
func (s *Service) tryLookup(ctx context.Context, vhost, name string, r copyaccess.LookupRequest) (a copyaccess.LookupAnswer, err error) {
	q, exists := s.cfg.Routes.Queue(vhost, name)
	if !exists {
		return a, nil
	}
	// A master answers Depth only while it holds its leases, and only after it has processed this node's earlier changes.
	channel := s.cfg.Queues.NewInternalChannel(nil)
	defer channel.Close(ctx)
	if _, _, err := channel.Depth(ctx, s.cfg.Queues.Proxy(backingqueue.ID(q.ID))); err != nil {
		return a, err
	}
	q, exists = s.cfg.Routes.Queue(vhost, name)
	if !exists {
		return a, nil
	}
	return s.askMaster(ctx, q, r)
}

// askMaster sends a lookup to a table's master. It gives up if the table gets another master or stops running.
func (s *Service) askMaster(ctx context.Context, table *state.Queue, r copyaccess.LookupRequest) (copyaccess.LookupAnswer, error) {
	ctx, stop := retry.ContextWhile(ctx, func() bool {
		now, exists := s.cfg.Routes.Queue(table.Vhost, table.Name)
		return exists && now.ID == table.ID && now.Epoch == table.Epoch && now.Status == state.QueueRunning
	})
	defer stop()
	r.Queue = table.ID
	return copyaccess.Lookup(ctx, s.cfg.Links, table.Master, r)
}

// walkRows calls each for the rows of all pages. It reports whether messages with the prefix that the table has released were still in flight.
func (s *Service) walkRows(
	ctx context.Context, vhost, name string, r copyaccess.LookupRequest, each func(*copyaccess.Row) error,
) (leaving bool, err error) {
	for {
		page, err := s.lookup(ctx, vhost, name, r)
		for i := 0; i < len(page.Rows) && err == nil; i++ {
			err = each(&page.Rows[i])
		}
		if err != nil || !page.More {
			return page.Leaving, err
		}
		r.From = page.Next
	}
}

// retainedRequest selects the retained messages that match a binding key.
func retainedRequest(pattern string) copyaccess.LookupRequest {
	r := copyaccess.LookupRequest{Pattern: pattern, Prefix: pattern}
	if at := strings.IndexAny(pattern, "*#"); at >= 0 {
		r.Prefix = strings.TrimSuffix(pattern[:at], ".")
	}
	return r
}

// EnsureRetainedTable implements door.Device.
func (d *Device) EnsureRetainedTable(ctx context.Context) error {
	if _, err := d.service.ensureTable(ctx, d.id.VHost, state.RetainedTable); err != nil {
		return err
	}
	return d.awaitEarlierWill(ctx)
}

// ListRetained calls each for the retained messages of a virtual host that match a binding key, without their bodies.
func (s *Service) ListRetained(ctx context.Context, vhost, pattern string, each func(*copyaccess.Row) error) error {
	r := retainedRequest(pattern)
	r.NoBodies = true
	_, err := s.walkRows(ctx, vhost, state.RetainedTable, r, each)
	return err
}

// DeleteRetained deletes the retained messages that match a binding key, and returns how many deletions were confirmed. Subscribers are not
// notified.
func (s *Service) DeleteRetained(ctx context.Context, vhost, pattern string) (deleted int, err error) {
	answers, open := make(chan bool, maxConcurrentDeletions), 0
	// collect takes answers until at most leave deletions are open.
	collect := func(leave int) error {
		for ; open > leave; open-- {
			select {
			case ok := <-answers:
				if !ok {
					return fmt.Errorf("queue '%s' in vhost '%s' has refused a deletion: too few copies are up", state.RetainedTable, vhost)
				}
				deleted++
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
		return nil
	}
	err = s.ListRetained(ctx, vhost, pattern, func(r *copyaccess.Row) error {
		open++
		// As in MQTT, a retained message without a body deletes its key. The two zero bytes are the flags of an empty list of properties.
		empty := message.Message{RoutingKey: r.Key, Properties: []byte{0, 0}, Persistent: true}
		s.write(tableKey{vhost, state.RetainedTable}, write{message: empty, done: func(ok bool) { answers <- ok }})
		return collect(maxConcurrentDeletions - 1)
	})
	if err == nil {
		err = collect(0)
	}
	return deleted, err
}

// maxConcurrentDeletions is how many retained messages are deleted at a time.
const maxConcurrentDeletions = 1024
