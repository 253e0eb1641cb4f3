package admin

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/link"
	"warren/dataplane/mirror/snapshot"
)

// Serve answers the requests of one client on conn, one after the other, and then closes conn. It returns nil when the client closes or ctx
// is done, and an error when the client breaks the protocol. conn must be authenticated already and positioned after the handshake. Serve
// returns only when its goroutines and all its calls of node have ended.
func Serve(ctx context.Context, conn net.Conn, node Node) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &server{conn: conn, node: node, out: bufio.NewWriterSize(conn, 32<<10)}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	defer conn.Close()
	requests := make(chan request)
	readErr := make(chan error, 1)
	var wg sync.WaitGroup
	wg.Go(func() {
		defer cancel() // the client is gone, so its running request is cancelled
		readErr <- s.readRequests(ctx, requests)
	})
	for {
		select {
		case req := <-requests:
			if err := s.answer(ctx, req); err != nil {
				conn.Close()
				wg.Wait()
				return err
			}
		case err := <-readErr:
			conn.Close()
			wg.Wait()
			if ctx.Err() != nil && errors.Is(err, net.ErrClosed) {
				return nil
			}
			return err
		}
	}
}

// server is the node's end of one connection.
type server struct {
	conn net.Conn
	node Node

	pending  atomic.Int32              // requests that wait or run; the next may be read before the last has ended
	answered atomic.Pointer[time.Time] // when the last one ended

	mu  sync.Mutex // guards out: rows are flushed by a timer too
	out *bufio.Writer
}

// readRequests reads ahead by one request, so that it sees the client closing while a request runs.
func (s *server) readRequests(ctx context.Context, requests chan<- request) error {
	in := bufio.NewReader(s.conn)
	for {
		if err := s.waitForRequest(in); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		var req request
		err := readFrame(in, &req, MaxRequest)
		if err == nil { // no pooled buffer, because queues keep parts of the attachment
			req.attachment, err = readAttachment(in, req.Attached, MaxRequest, func(size int) []byte { return make([]byte, size) })
		}
		if errors.Is(err, errTooLarge) {
			// This error frame may be sent in the middle of another answer. The client closes the connection either way.
			_ = s.send(answer{Kind: kindError, Code: CodeBadRequest, Text: err.Error()}, true)
		}
		if err != nil {
			return err
		}
		s.pending.Add(1)
		select {
		case requests <- req:
		case <-ctx.Done():
			return nil
		}
	}
}

// waitForRequest waits for the first byte of a request, for as long as another request is running and for idleTimeout after that. It then
// sets the deadline for the rest of the request.
func (s *server) waitForRequest(in *bufio.Reader) error {
	for since := time.Now(); ; {
		if err := s.conn.SetReadDeadline(since.Add(idleTimeout)); err != nil {
			return fmt.Errorf("serve admin connection: %w", err)
		}
		_, err := in.Peek(1)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			if s.pending.Load() > 0 {
				since = time.Now()
				continue
			}
			if answered := s.answered.Load(); answered != nil && answered.After(since) {
				since = *answered
				continue
			}
		}
		if err != nil {
			return fmt.Errorf("wait for an admin request: %w", err)
		}
		if err := s.conn.SetReadDeadline(time.Now().Add(frameTimeout)); err != nil {
			return fmt.Errorf("serve admin connection: %w", err)
		}
		return nil
	}
}

// answer runs one request and writes all frames of its answer. An error means that the connection is of no more use.
func (s *server) answer(ctx context.Context, req request) error {
	defer func() {
		now := time.Now()
		s.answered.Store(&now)
		s.pending.Add(-1)
	}()
	timeout := MaxTimeout
	if t := time.Duration(req.Timeout) * time.Millisecond; req.Timeout > 0 && req.Timeout <= MaxTimeout.Milliseconds() {
		timeout = t
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stopFlush := s.flushPeriodically()
	err := s.run(ctx, req)
	stopFlush()
	if errors.Is(err, errConnection) {
		return err
	}
	last := answer{Kind: kindEnd}
	if err != nil {
		last = refusal(ctx, err)
	}
	return s.send(last, true)
}

// errConnection marks an error of the connection, not of the request.
var errConnection = errors.New("admin connection failed")

// refusal returns the frame that reports err to the client.
func refusal(ctx context.Context, err error) answer {
	var e *Error
	switch {
	case errors.As(err, &e):
		return answer{Kind: kindError, Code: e.Code, Text: e.Text}
	case errors.Is(err, context.DeadlineExceeded) || errors.Is(ctx.Err(), context.DeadlineExceeded):
		return answer{Kind: kindError, Code: CodeTimeout, Text: err.Error()}
	}
	return answer{Kind: kindError, Code: CodeInternal, Text: err.Error()}
}

// run runs a request. A panic in its handler becomes an error in the answer, and affects no other connection.
func (s *server) run(ctx context.Context, req request) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = Errorf(CodeInternal, "%s: panic: %v\n%s", req.Command, r, debug.Stack())
		}
	}()
	if req.Version != Version {
		return Errorf(CodeBadRequest, "admin protocol version %d is not supported; this node uses version %d", req.Version, Version)
	}
	return s.node.Call(ctx, req.Command, withAttachment(req.Args, req.attachment), s.row)
}

// row sends one row.
func (s *server) row(v any) error {
	v, attachment := detach(v)
	defer snapshot.Recycle(attachment)
	body, err := link.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode row: %w", err)
	}
	return s.send(answer{Kind: kindRow, Row: body, Attached: len(attachment), attachment: attachment}, false)
}

// send writes a frame and its attachment. A failure to write is wrapped in errConnection.
func (s *server) send(a answer, flush bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.conn.SetWriteDeadline(time.Now().Add(frameTimeout)); err != nil {
		return fmt.Errorf("%w: %w", errConnection, err)
	}
	if err := writeFrame(s.out, a, MaxAnswer); err != nil {
		if errors.Is(err, errTooLarge) {
			return Errorf(CodeInternal, "%v", err)
		}
		return fmt.Errorf("%w: %w", errConnection, err)
	}
	if _, err := s.out.Write(a.attachment); err != nil {
		return fmt.Errorf("%w: %w", errConnection, err)
	}
	if !flush {
		return nil
	}
	if err := s.out.Flush(); err != nil {
		return fmt.Errorf("%w: %w", errConnection, err)
	}
	return nil
}

// flushPeriodically flushes buffered rows every flushAfter, so that they do not wait for later ones, until stop is called.
func (s *server) flushPeriodically() (stop func()) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(flushAfter)
		defer tick.Stop()
		for {
			select {
			case <-done:
				return
			case <-tick.C:
				if !s.mu.TryLock() { // a row is being written
					continue
				}
				if s.out.Buffered() > 0 {
					_ = s.out.Flush() // bufio keeps the error for the next frame
				}
				s.mu.Unlock()
			}
		}
	})
	return func() {
		close(done)
		wg.Wait()
	}
}
