// Package stomptest is a STOMP client for tests and benchmarks. It encodes frames with a third-party library, independently of the broker's
// code.
package stomptest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/coder/websocket"
	"github.com/go-stomp/stomp/v3/frame"
)

// Frame is a frame of STOMP.
type Frame = frame.Frame

// ErrClosed reports that the broker has closed the connection.
var ErrClosed = errors.New("the connection is closed")

// Refusal is an ERROR frame as a Go error.
type Refusal struct{ *Frame }

func (r Refusal) Error() string { return r.Header.Get("message") + ": " + string(r.Body) }

// backlog is how many frames of each kind wait for the test before the client stops reading.
const backlog = 4096

// Client is one connection. Its methods may be called from any goroutine.
type Client struct {
	net.Conn
	// Messages receives the MESSAGE frames, and Answers all others. Both are closed when the connection ends.
	Messages, Answers <-chan *Frame

	closed  chan struct{}
	close   sync.Once
	reading sync.WaitGroup

	turn     chan struct{} // the write lock; a channel, so that simulated time can advance during a wait
	writer   *frame.Writer
	receipts atomic.Int64
}

// New speaks STOMP over a connection, which Close closes.
func New(nc net.Conn) *Client {
	messages, answers := make(chan *Frame, backlog), make(chan *Frame, backlog)
	c := &Client{Conn: nc, Messages: messages, Answers: answers, closed: make(chan struct{}), writer: frame.NewWriter(nc)}
	c.turn = make(chan struct{}, 1)
	c.reading.Go(func() {
		defer close(messages)
		defer close(answers)
		for reader := frame.NewReader(nc); ; {
			f, err := reader.Read()
			if err != nil {
				return
			}
			if f == nil { // a heart-beat
				continue
			}
			to := answers
			if f.Command == "MESSAGE" {
				to = messages
			}
			select {
			case to <- f:
			case <-c.closed:
				return
			}
		}
	})
	return c
}

// Upgrade opens a WebSocket to url over an existing connection.
func Upgrade(ctx context.Context, nc net.Conn, url string, header http.Header) (net.Conn, error) {
	dial := func(context.Context, string, string) (net.Conn, error) { return nc, nil }
	socket, _, err := websocket.Dial(ctx, url, &websocket.DialOptions{
		HTTPClient: &http.Client{Transport: &http.Transport{DialContext: dial, DialTLSContext: dial}}, HTTPHeader: header,
	})
	if err != nil {
		return nil, errors.Join(err, nc.Close())
	}
	return upgraded{websocket.NetConn(context.Background(), socket, websocket.MessageText), nc}, nil
}

// upgraded is a WebSocket that closes without the closing handshake, like a browser tab that is killed.
type upgraded struct {
	net.Conn
	below net.Conn
}

// Close implements net.Conn.
func (u upgraded) Close() error { return u.below.Close() }

// Close ends the connection without DISCONNECT.
func (c *Client) Close() error {
	c.close.Do(func() { close(c.closed) })
	err := c.Conn.Close()
	c.reading.Wait()
	return err
}

// Tell sends a frame. headers alternates names and values.
func (c *Client) Tell(command string, body []byte, headers ...string) error {
	f := frame.New(command, headers...)
	f.Body = body
	if len(body) > 0 {
		f.Header.Set("content-length", strconv.Itoa(len(body)))
	}
	return c.write(f)
}

// Beat sends a heart-beat.
func (c *Client) Beat() error { return c.write(nil) }

func (c *Client) write(f *Frame) error {
	c.turn <- struct{}{}
	defer func() { <-c.turn }()
	return c.writer.Write(f)
}

// Answer waits for the next frame that is no message. An ERROR is returned as a Refusal.
func (c *Client) Answer(ctx context.Context) (*Frame, error) {
	select {
	case f, open := <-c.Answers:
		if !open {
			return nil, ErrClosed
		}
		if f.Command == "ERROR" {
			return f, Refusal{f}
		}
		return f, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Ask sends a frame, and waits for its receipt.
func (c *Client) Ask(ctx context.Context, command string, body []byte, headers ...string) error {
	id := "r" + strconv.FormatInt(c.receipts.Add(1), 10)
	told := c.Tell(command, body, append([]string{"receipt", id}, headers...)...)
	f, err := c.Answer(ctx) // read even after a failed write, because an ERROR may explain it
	if err == nil && f.Header.Get("receipt-id") != id {
		err = fmt.Errorf("%s is answered with %s of %q", command, f.Command, f.Header.Get("receipt-id"))
	}
	if err != nil {
		return errors.Join(err, told)
	}
	return nil
}

// LogIn sends CONNECT, by default for version 1.2, and returns CONNECTED.
func (c *Client) LogIn(ctx context.Context, headers ...string) (*Frame, error) {
	if err := c.Tell("CONNECT", nil, append(headers, "accept-version", "1.2")...); err != nil {
		return nil, err
	}
	return c.Answer(ctx)
}
