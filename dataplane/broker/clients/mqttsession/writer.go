package mqttsession

import (
	"sync"
	"time"

	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/storage/backingqueue"
)

// writerIdleInterval is how often a writer checks whether it is idle, in which case it ends.
const writerIdleInterval = 10 * time.Second

type tableKey struct{ vhost, name string }

// write is a change on its way to a table.
type write struct {
	message message.Message
	creates bool // the change creates a row, so a missing table must be declared
	// done is called once, with whether the change was stored. It is called under the lock of the table's proxy.
	done func(ok bool)
}

// writer sends the changes of all this node's MQTT clients to one table, in order. It outlives their connections, so it can report when a
// connection's last change is answered. Each connection limits its own changes in flight.
type writer struct {
	tableKey
	service *Service
	wake    chan struct{}

	mu      sync.Mutex
	waiting []write
	open    map[uint64]func(bool) // the callbacks of unconfirmed changes, by sequence number
	last    uint64                // the sequence number of the newest change
}

// write queues a change for a table, and starts the table's writer if there is none.
func (s *Service) write(to tableKey, change write) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.writers[to]
	if w == nil {
		w = &writer{tableKey: to, service: s, wake: make(chan struct{}, 1), open: map[uint64]func(bool){}}
		s.writers[to] = w
		s.cfg.Go(w.run)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting = append(w.waiting, change)
	signal(w.wake)
}

// run sends the queued changes until the writer is idle or the service ends.
func (w *writer) run() {
	ctx := w.service.ctx
	channel := w.service.cfg.Queues.NewInternalChannel(w)
	defer channel.Close(ctx)
	rest := time.NewTicker(writerIdleInterval)
	defer rest.Stop()
	for {
		select {
		case <-w.wake:
			w.send(channel)
		case <-rest.C:
			if w.endIfIdle() {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

func (w *writer) endIfIdle() bool {
	s := w.service
	s.mu.Lock()
	defer s.mu.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.waiting)+len(w.open) > 0 {
		return false
	}
	delete(s.writers, w.tableKey)
	return true
}

// send publishes the queued changes in order. It declares a missing table only for a change that creates a row; any other change then
// counts as stored.
func (w *writer) send(channel *queueproxy.Channel) {
	s := w.service
	w.mu.Lock()
	changes := w.waiting
	w.waiting = nil
	w.mu.Unlock()
	defer channel.Flush()
	var failure error
	for _, change := range changes {
		table, exists := s.cfg.Routes.Queue(w.vhost, w.name)
		if !exists && change.creates && failure == nil {
			table, failure = s.ensureTable(s.ctx, w.vhost, w.name)
			if failure != nil && s.ctx.Err() == nil {
				s.cfg.Log.Warn("wills and messages with QoS 2 cannot be stored", "vhost", w.vhost, "error", failure)
			}
		}
		if table == nil {
			change.done(!change.creates)
			continue
		}
		room := channel.Publish([]*queueproxy.Proxy{s.cfg.Queues.Proxy(backingqueue.ID(table.ID))}, w.registerCallback(change.done), change.message)
		// If room is not nil, the queue takes no more publishes until that channel is closed.
		if room == nil {
			continue
		}
		channel.Flush()
		select {
		case <-room:
		case <-s.ctx.Done():
			return
		}
	}
}

func (w *writer) registerCallback(done func(bool)) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last++
	w.open[w.last] = done
	return w.last
}

// Confirm implements queueproxy.Receiver.
func (w *writer) Confirm(seqs []uint64, ok bool) {
	for _, seq := range seqs {
		w.mu.Lock()
		done := w.open[seq]
		delete(w.open, seq)
		w.mu.Unlock()
		if done != nil {
			done(ok)
		}
	}
}

// Deliver implements queueproxy.Receiver. A writer does not consume.
func (*writer) Deliver(*queueproxy.Proxy, []origin.Delivery) {}

// ConsumerCancelled implements queueproxy.Receiver.
func (*writer) ConsumerCancelled(string, bool) {}
