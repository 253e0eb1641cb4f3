package session

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/metadata/base/bounds"
	"warren/metadata/state"
)

// This file remembers how clients declare queues, so that operators see who still uses a former declaration of an altered queue, and who
// is refused again and again.

const (
	// namedDeclarers is how many connections are named for one queue.
	namedDeclarers = 10
	// A client is reported once it has been refused repeatedRefusals times, until refusalMemory has passed without a further refusal.
	repeatedRefusals = 3
	refusalMemory    = 5 * time.Minute
	// maxRefusedClients bounds the remembered refusals. Beyond it, the one that was repeated longest ago is forgotten.
	maxRefusedClients = 256
)

// declarers holds the declarations of a node's clients.
type declarers struct {
	mu       sync.Mutex
	accepted map[*Session]*acceptedDeclarations
	refused  map[refusedClient]*refusedDeclaration
}

// acceptedDeclarations has the last declaration that one open connection has made of each queue, by the queue's ID. Any queue may be altered
// later, and a client usually declares only when it connects.
type acceptedDeclarations struct {
	byQueue map[uint64]state.Declaration
	kept    int // the size of byQueue after the deleted queues were last removed
}

type refusedClient struct{ vhost, queue, client string }

type refusedDeclaration struct {
	declaration door.QueueDeclare
	count       int
	last        time.Time
}

// noteDeclared remembers a declaration that was accepted for the queue with an ID.
func (s *Session) noteDeclared(id uint64, cmd *state.DeclareQueue) {
	if cmd.Exclusive || declare.BelongsToBroker(cmd.Name) {
		return
	}
	all := &s.service.declarers
	s.mu.Lock() // Close must not come between the check and the entry
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	own := all.accepted[s]
	if own == nil {
		own = &acceptedDeclarations{byQueue: map[uint64]state.Declaration{}}
		all.accepted[s] = own
	}
	// Deleted queues are removed whenever the map has doubled, which keeps the average cost of a declaration constant.
	if len(own.byQueue) > 2*own.kept {
		s.service.cfg.Node.View(func(st *state.State) {
			maps.DeleteFunc(own.byQueue, func(id uint64, _ state.Declaration) bool { _, exists := st.QueueByID(id); return !exists })
		})
		own.kept = len(own.byQueue)
	}
	own.byQueue[id] = state.Declaration{Durable: cmd.Durable, Arguments: cmd.Arguments}
}

// forget drops the declarations of a connection that has closed.
func (all *declarers) forget(s *Session) {
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.accepted, s)
}

// declaredWay is one way in which connections have declared the queue with an ID.
type declaredWay struct {
	queue     uint64
	durable   bool
	arguments string
}

// waysOf groups the connections that have declared any of the queues by their declaration. Every queue.declare needs the lock, so the
// caller compares the declarations afterwards.
func (all *declarers) waysOf(queues map[uint64]*state.Queue) map[declaredWay][]*Session {
	ways := map[declaredWay][]*Session{}
	all.mu.Lock()
	defer all.mu.Unlock()
	for session, own := range all.accepted {
		for id, d := range own.byQueue {
			if queues[id] != nil {
				way := declaredWay{id, d.Durable, string(d.Arguments)}
				ways[way] = append(ways[way], session)
			}
		}
	}
	return ways
}

// FormerDeclarers lists, for each altered queue, this node's open connections whose declaration only a former declaration admits.
func (s *Service) FormerDeclarers() (out []info.FormerDeclarers) {
	altered := map[uint64]*state.Queue{}
	s.cfg.Node.View(func(st *state.State) {
		for _, q := range st.Queues() {
			if len(q.FormerDeclarations) > 0 {
				altered[q.ID] = q
			}
		}
	})
	clients := map[uint64][]string{}
	for way, sessions := range s.declarers.waysOf(altered) {
		if declare.Fits(altered[way.queue], state.Declaration{Durable: way.durable, Arguments: []byte(way.arguments)}) {
			continue
		}
		for _, session := range sessions {
			clients[way.queue] = append(clients[way.queue], session.info.NameOrAddress())
		}
	}
	for _, id := range slices.Sorted(maps.Keys(clients)) {
		names := slices.Compact(slices.Sorted(slices.Values(clients[id])))
		out = append(out, info.FormerDeclarers{Queue: id, Count: len(clients[id]), Clients: names[:min(len(names), namedDeclarers)]})
	}
	return out
}

// refuseDeclaration returns the refusal err of a declaration. If the declaration differs from an existing queue, it counts the refusal, and adds
// a remedy for the log.
func (s *Session) refuseDeclaration(d door.QueueDeclare, err error) error {
	q, exists := s.service.cfg.Routes.Queue(s.info.VHost, d.Name)
	refused, isForClient := errors.AsType[*door.Error](err)
	if !exists || !isForClient || refused.Code != door.PreconditionFailed {
		return err
	}
	difference, options := s.service.differenceFrom(q, d)
	if difference == "" {
		return err
	}
	s.noteRefused(d)
	explained := *refused
	explained.Remedy = "correct the client; alter_queue cannot make the queue admit this declaration"
	if options != nil {
		explained.Remedy = "correct the client, or change the queue with rabbitmqctl alter_queue, which keeps its messages and admits both declarations"
	}
	return &explained
}

// noteRefused counts a declaration that was refused.
func (s *Session) noteRefused(d door.QueueDeclare) {
	all, key := &s.service.declarers, refusedClient{s.info.VHost, d.Name, s.info.ClientName()}
	all.mu.Lock()
	defer all.mu.Unlock()
	r := all.refused[key]
	if r == nil && len(all.refused) == maxRefusedClients {
		byLastRefusal := func(a, b refusedClient) int { return all.refused[a].last.Compare(all.refused[b].last) }
		delete(all.refused, slices.MinFunc(slices.Collect(maps.Keys(all.refused)), byLastRefusal))
	}
	if r == nil || time.Since(r.last) > refusalMemory {
		r = &refusedDeclaration{}
		all.refused[key] = r
	}
	r.declaration, r.count, r.last = d, r.count+1, time.Now()
}

// RefusedDeclarations lists this node's clients that were refused again and again, and whose declaration the queue would still refuse.
func (s *Service) RefusedDeclarations() (out []info.RefusedDeclaration) {
	repeated := map[refusedClient]refusedDeclaration{}
	s.declarers.mu.Lock()
	for key, r := range s.declarers.refused {
		if time.Since(r.last) > refusalMemory {
			delete(s.declarers.refused, key)
		} else if r.count >= repeatedRefusals {
			repeated[key] = *r
		}
	}
	s.declarers.mu.Unlock()
	for key, r := range repeated {
		q, exists := s.cfg.Routes.Queue(key.vhost, key.queue)
		if !exists {
			continue
		}
		if difference, options := s.differenceFrom(q, r.declaration); difference != "" {
			out = append(out, info.RefusedDeclaration{
				VHost: key.vhost, Queue: key.queue, Client: key.client, Count: r.count, Difference: difference, Options: options,
			})
		}
	}
	slices.SortFunc(out, func(a, b info.RefusedDeclaration) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Client, b.Client))
	})
	return out
}

// differenceFrom says in which property a declaration differs from a queue, and with which options alter_queue would admit it. The difference
// is empty if the declaration is equivalent, or is refused for another reason.
func (s *Service) differenceFrom(q *state.Queue, d door.QueueDeclare) (difference string, options []string) {
	var err error
	s.cfg.Node.View(func(st *state.State) { d, _, err = declare.Resolve(st, q.Vhost, d, s.cfg.Declare) })
	if err == nil {
		err = declare.SameQueue(q, d, q.Owner)
	}
	refusal, ok := errors.AsType[*state.Error](err)
	if !ok || refusal.Code != state.CodeInequivalent {
		return "", nil
	}
	difference = fmt.Sprintf("it asks for %s: %s, and the queue has %s", refusal.Key, refusal.Want, refusal.Have)
	return bounds.Clip(difference, bounds.Name), declare.Admitting(q, d, s.cfg.Declare.Types)
}
