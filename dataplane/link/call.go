package link

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// CallHandler answers a remote call, and owns body. ctx ends at the caller's deadline, or when the link goes down. An error reaches the
// caller as text; a *CallError also keeps its code.
type CallHandler func(ctx context.Context, from PeerID, body []byte) ([]byte, error)

// PeerInfo describes an established link.
type PeerInfo struct {
	ID        PeerID
	Hello     Hello
	Protocol  int // the version that the pair speaks
	Remote    net.Addr
	Encrypted bool
	Via       string // the nodes that relay the link; "" if it is direct
}

// answer is the outcome of a call: the peer's code and body, or err if the link ended before the answer came.
type answer struct {
	code int
	body []byte
	err  error
}

// HandleCall serves a method (at most 255 bytes) for Call. It may be registered at any time.
func (t *Transport) HandleCall(method string, h CallHandler) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.methods[method] = h
}

// Call asks a node to run a method, and returns its answer. Calls are not ordered, neither among each other nor with frames. A call to this
// node runs the handler on the caller's goroutine. ctx's deadline is the time that the other node has for its work, so the call waits up to
// two round trips longer.
//
// The errors are: a *CallError that the other node has answered; ErrBusy if Config.MaxCalls calls are already waiting; ErrNotConnected if
// there is no link, or if it broke before the answer, in which case the method may have run; ErrTooLarge; and ctx's error.
func (t *Transport) Call(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	if len(method) > 255 {
		return nil, fmt.Errorf("link: call: method name of %d bytes", len(method))
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("link: call %s on %s: %w", method, node, err)
	}
	if node == t.cfg.Node {
		return t.callSelf(ctx, method, body)
	}
	s, err := t.currentSession(node)
	if err != nil {
		return nil, fmt.Errorf("link: call %s: %w", method, err)
	}
	id, ch, err := s.newCall()
	if err != nil {
		return nil, fmt.Errorf("link: call %s on %s: %w", method, node, err)
	}
	c := callFrame{id: id, method: method}
	if deadline, ok := ctx.Deadline(); ok {
		c.timeout = uint64(max(time.Until(deadline).Milliseconds(), 1))
	}
	if err := s.sendCall(kindCall, encodeCall(c), body); err != nil {
		s.dropCall(id)
		return nil, fmt.Errorf("link: call %s on %s: %w", method, node, err)
	}
	a, answered := s.awaitAnswer(ctx, ch)
	switch {
	case !answered:
		s.dropCall(id)
		return nil, fmt.Errorf("link: call %s on %s: %w", method, node, ctx.Err())
	case a.err != nil:
		return nil, fmt.Errorf("link: call %s on %s: %w", method, node, a.err)
	case a.code != 0:
		return nil, &CallError{Node: node, Method: method, Code: a.code, Text: string(a.body)}
	case method == callEcho:
		t.countEcho(body)
	}
	return a.body, nil
}

// awaitAnswer waits for the answer to a call. If ctx reaches its deadline, it waits for two more round trips, so that the time on the network is not
// taken from the peer. A failure that arrives during that extra time counts as no answer.
func (s *session) awaitAnswer(ctx context.Context, ch <-chan answer) (a answer, answered bool) {
	select {
	case a = <-ch:
		return a, true
	case <-ctx.Done():
	}
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return a, false
	}
	late := time.NewTimer(2 * s.p.trips.get())
	defer late.Stop()
	select {
	case a = <-ch:
		return a, a.err == nil && a.code != CodeFailed // most likely, the handler has met the same deadline
	case <-late.C:
		return a, false
	}
}

// callSelf runs a method of this node on the caller's goroutine, and reports errors as a remote call would.
func (t *Transport) callSelf(ctx context.Context, method string, body []byte) ([]byte, error) {
	h := t.method(method)
	if h == nil {
		return nil, &CallError{Node: t.cfg.Node, Method: method, Code: CodeUnknownMethod, Text: "unknown method"}
	}
	out, err := h(ctx, PeerID{Node: t.cfg.Node, Incarnation: t.cfg.Hello().Incarnation}, body)
	if err != nil {
		code, text := callCode(err)
		return nil, errors.Join(&CallError{Node: t.cfg.Node, Method: method, Code: code, Text: text}, ctx.Err())
	}
	return out, nil
}

// method returns the handler of a method, or nil if the method is not served.
func (t *Transport) method(name string) CallHandler {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.methods[name]
}

// newCall registers a call that waits for its answer, and returns the call's number and the channel for the answer.
func (s *session) newCall() (uint64, chan answer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closing || s.calls == nil:
		return 0, nil, ErrNotConnected
	case len(s.calls) >= s.t.cfg.MaxCalls:
		return 0, nil, fmt.Errorf("%w: %d calls to it are pending", ErrBusy, len(s.calls))
	}
	s.nextID++
	ch := make(chan answer, 1)
	s.calls[s.nextID] = ch
	return s.nextID, ch, nil
}

// dropCall forgets a call that nobody waits for any more. Its answer is then ignored.
func (s *session) dropCall(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.calls, id)
}

// answered passes an answer from the peer to the call that waits for it. The answer to a ping becomes a sample of the round trip.
func (s *session) answered(id uint64, a answer) {
	if id == pingID {
		s.p.trips.answered(s)
		return
	}
	s.mu.Lock()
	ch := s.calls[id]
	delete(s.calls, id)
	s.mu.Unlock()
	if ch != nil {
		ch <- a
	}
}

// failCalls ends all calls that still wait when the session is over, and makes the session refuse new calls.
func (s *session) failCalls() {
	s.mu.Lock()
	calls := s.calls
	s.calls = nil
	err := fmt.Errorf("%w any more: %w", ErrNotConnected, s.cause.Err)
	s.mu.Unlock()
	for _, ch := range calls {
		ch <- answer{err: err}
	}
}

// serveCall runs a peer's call on a goroutine of the pool and sends the answer.
func (s *session) serveCall(c callFrame) {
	h := s.t.method(c.method)
	if h == nil {
		s.reply(c.id, CodeUnknownMethod, []byte("unknown method"))
		return
	}
	ok := s.t.calls.run(c.method, func() {
		ctx := s.ctx
		if c.timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, time.Duration(min(c.timeout, 1<<32))*time.Millisecond)
			defer cancel()
		}
		if ctx.Err() != nil {
			return // nobody waits for it any more
		}
		out, err := h(ctx, s.id, c.body)
		switch {
		case err != nil:
			code, text := callCode(err)
			s.reply(c.id, code, []byte(text))
		// The frame also needs room for the call's id and the code.
		case len(out) > s.t.cfg.MaxFrame-20:
			s.reply(c.id, CodeFailed, fmt.Appendf(nil, "answer of %d bytes is over the limit", len(out)))
		default:
			s.reply(c.id, 0, out)
		}
	})
	if !ok {
		s.reply(c.id, CodeBusy, []byte("too many pending calls"))
	}
}

// sendCall sends a call or an answer. A small one is urgent, and overtakes all queued frames. A large one waits in callFlow, where it
// shares the link with the queues.
func (s *session) sendCall(kind FrameKind, head, body []byte) (err error) {
	if len(body) <= urgentLimit {
		err = s.send(kind, head, body)
	} else {
		_, err = s.queue(callFlow, kind, head, body)
	}
	s.wakeWriter()
	return err
}

// reply sends the answer to the peer's call with that id. If the link has ended, the caller learns so from its own side.
func (s *session) reply(id uint64, code int, body []byte) {
	head := binary.AppendUvarint(binary.AppendUvarint(nil, id), uint64(code))
	if err := s.sendCall(kindAnswer, head, body); err != nil {
		s.t.log.Debug("could not answer a peer's call", "peer", s.id.Node, "error", err)
	}
}

// callPool runs the handlers of the peers' calls. Each method has at most limit goroutines, which end when there is nothing to do, and at
// most queueLimit calls that wait. The limits are per method, so that calls which wait for seconds hold up no call of another method.
type callPool struct {
	limit, queueLimit int
	wg                *sync.WaitGroup

	mu      sync.Mutex
	methods map[string]*methodCalls
}

// methodCalls are the calls of one method that run or wait.
type methodCalls struct {
	running int
	queue   []func()
}

// run starts or queues job; false means that it was refused. It must be called from a goroutine that wg counts.
func (p *callPool) run(method string, job func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	calls := p.methods[method]
	if calls == nil {
		calls = &methodCalls{}
		p.methods[method] = calls
	}
	if calls.running < p.limit {
		calls.running++
		p.wg.Go(func() { p.work(calls, job) })
		return true
	}
	if len(calls.queue) >= p.queueLimit {
		return false
	}
	calls.queue = append(calls.queue, job)
	return true
}

// work runs job, and then the queued calls of the same method until none is left.
func (p *callPool) work(calls *methodCalls, job func()) {
	for {
		job()
		p.mu.Lock()
		if len(calls.queue) == 0 {
			calls.running--
			p.mu.Unlock()
			return
		}
		job = calls.queue[0]
		calls.queue[0] = nil
		calls.queue = calls.queue[1:]
		p.mu.Unlock()
	}
}
