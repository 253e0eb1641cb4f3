package admin

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"warren/dataplane/link"
	"warren/dataplane/mirror/snapshot"
)

// Client sends requests to one node over one connection, one at a time, and is for one goroutine. The connection is unusable after any
// error that is not an *Error, and after a request's context has ended. A request whose context has no deadline waits up to MaxTimeout.
type Client struct {
	conn net.Conn
	in   *bufio.Reader
}

// NewClient takes over an authenticated connection, positioned after the handshake.
func NewClient(conn net.Conn) *Client {
	return &Client{conn: conn, in: bufio.NewReaderSize(conn, 32<<10)}
}

// Close ends the connection, and with it a request that is running.
func (c *Client) Close() error {
	if err := c.conn.Close(); err != nil {
		return fmt.Errorf("close admin connection: %w", err)
	}
	return nil
}

// Call implements Node; rows are msgpack.
func (c *Client) Call(ctx context.Context, command string, args any, row func(any) error) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%s: %w", command, err)
	}
	args, attachment := detach(args)
	body, err := link.Marshal(args)
	if err != nil {
		return fmt.Errorf("%s: encode arguments: %w", command, err)
	}
	limit := MaxTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, max(time.Until(deadline), time.Millisecond))
	}
	// Wait a little longer than the node's time limit, so that its last frame can arrive.
	if err := c.conn.SetDeadline(time.Now().Add(limit + 500*time.Millisecond)); err != nil {
		return fmt.Errorf("%s: %w", command, err)
	}
	stop := context.AfterFunc(ctx, func() {
		if errors.Is(ctx.Err(), context.Canceled) {
			c.conn.Close()
		}
	})
	defer stop()
	req := request{Version: Version, Command: command, Timeout: max(limit.Milliseconds(), 1), Args: body, Attached: len(attachment)}
	if err = writeFrame(c.conn, req, MaxRequest); err == nil && len(attachment) > 0 {
		_, err = c.conn.Write(attachment)
	}
	if err != nil {
		return c.closeWithError(ctx, command, err)
	}
	for {
		var a answer
		if err = readFrame(c.in, &a, MaxAnswer); err == nil {
			a.attachment, err = readAttachment(c.in, a.Attached, MaxAnswer, snapshot.Buffer)
		}
		if err != nil {
			return c.closeWithError(ctx, command, err)
		}
		switch a.Kind {
		case kindRow:
			if err := row(withAttachment(a.Row, a.attachment)); err != nil {
				c.conn.Close() // the rest of the answer is not wanted
				return err
			}
		case kindEnd:
			return nil
		case kindError:
			return &Error{Code: a.Code, Text: a.Text}
		default:
			return fmt.Errorf("%s: unknown frame %q in the answer", command, a.Kind)
		}
	}
}

// closeWithError closes the connection and returns the error of a request. If the context has ended, it reports that instead of the resulting
// network error.
func (c *Client) closeWithError(ctx context.Context, command string, err error) error {
	c.conn.Close()
	switch {
	case errors.Is(err, errTooLarge):
		return fmt.Errorf("%s: %w", command, err)
	case ctx.Err() != nil:
		return fmt.Errorf("%s: %w", command, ctx.Err())
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("%s: %w", command, context.DeadlineExceeded)
	}
	return fmt.Errorf("%s: %w", command, err)
}
