package mqttsession

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"warren/dataplane/base/memory"
	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/link"
	"warren/metadata/state"
)

const (
	// callAwaitRetained calls session.Service.AwaitRetained on another node.
	callAwaitRetained = "devices.await_retained"
	// retainedWait limits that wait, which would never end while the table has no master.
	retainedWait = 5 * time.Second
)

type awaitRetainedQuestion struct {
	VHost string `msgpack:"v"`
}

// AwaitRetained implements door.Device. A message that was routed before a subscription existed reaches its subscriber only through
// the table, so the subscriber must not read the table before that message is in it. A silent node is not waited for.
func (d *Device) AwaitRetained(ctx context.Context) {
	s := d.service
	if _, exists := s.cfg.Routes.Queue(d.id.VHost, state.RetainedTable); !exists {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, retainedWait)
	defer cancel()
	// Concurrent subscribers of a virtual host share one round of questions, provided that it began after their calls.
	s.awaitingRetained.share(ctx, d.id.VHost, func() { s.awaitRetained(ctx, d.id.VHost) })
}

// awaitRetained asks all nodes at once, and waits for their answers.
func (s *Service) awaitRetained(ctx context.Context, vhost string) {
	var calls sync.WaitGroup
	for _, n := range s.upNodes() {
		if n.Witness || n.Name == s.cfg.Self.Name || s.cfg.Links.Silent(n.Name) {
			continue
		}
		calls.Go(func() {
			// A node that does not answer must not fail the subscription.
			_, _ = link.Ask[bool](ctx, s.cfg.Links, n.Name, callAwaitRetained, awaitRetainedQuestion{vhost})
		})
	}
	s.cfg.Sessions.AwaitRetained(ctx, vhost)
	calls.Wait()
}

// answerAwaitRetained is another node's part of AwaitRetained.
func (s *Service) answerAwaitRetained(ctx context.Context, q awaitRetainedQuestion) {
	ctx, cancel := context.WithTimeout(ctx, retainedWait)
	defer cancel()
	s.cfg.Sessions.AwaitRetained(ctx, q.VHost)
}

var errNoRoom = errors.New("retained messages have no room in memory at present")

// Retained implements door.Device. It reads one page of retained messages. A page within memory.ConsumerAllowance is returned at once. For a larger
// page the table first reports the size, so that the memory is reserved before the page is read.
func (d *Device) Retained(
	ctx context.Context, pattern, from string, mayWait bool,
) (page []*outgoing.ParkedMessage, next string, err error) {
	s, exact := d.service, !strings.ContainsAny(pattern, "*#")
	r := retainedRequest(pattern)
	r.From = from
	r.MaxBytes = memory.ConsumerAllowance
	release := func() {}
	defer func() { release() }()
	var a copyaccess.LookupAnswer
	for {
		if a, err = s.lookup(ctx, d.id.VHost, state.RetainedTable, r); err != nil {
			return nil, "", err
		}
		if a.NeededBytes == 0 {
			break
		}
		release()
		release = func() {}
		if !mayWait && s.cfg.Pager.Full() {
			return nil, "", errNoRoom
		}
		r.MaxBytes = a.NeededBytes + a.NeededBytes/4 // the messages may change meanwhile
		reserved, err := s.cfg.Pager.Reserve(ctx, r.MaxBytes, "retained messages of vhost '"+d.id.VHost+"'")
		if err != nil {
			return nil, "", err
		}
		release = reserved
	}
	for i := range a.Rows {
		page = append(page, s.cfg.Pager.ParkOnce(a.Rows[i].Message()))
	}
	if exact { // without wildcards only one key matches, and it is the first with the prefix
		return page, "", nil
	}
	return page, a.Next, nil
}
