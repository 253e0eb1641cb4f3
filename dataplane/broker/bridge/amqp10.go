package bridge

import (
	"cmp"
	"context"
	"fmt"
	"time"

	azure "github.com/Azure/go-amqp"

	"warren/dataplane/amqp/outbound"
	"warren/metadata/parameter"
)

// attachTimeout is how long a broker may take to attach a link, for which it may have to declare a queue.
const attachTimeout = time.Minute

// endlessWrite stands for no timeout, since a broker with an alarm may not read for hours. With the library's own value
// for that, each keep-alive fails at once.
const endlessWrite = 365 * 24 * time.Hour

// link10 is a connection of AMQP 1.0 with one session and one link.
type link10 struct {
	*outbound.Mailbox
	cutter
	URI parameter.URI

	socket  *verbatim
	conn    *azure.Conn
	session *azure.Session
}

// open connects as Dialer.Dial does, and then calls attach. receive is for the link's transfers.
func (l *link10) open(ctx context.Context, d Dialer, name string, receive receiveFunc,
	attach func(context.Context) error,
) error {
	l.Mailbox = outbound.NewMailbox(d.Budget)
	nc, err := d.Network.Connect(ctx, l.URI.Secret())
	if err == nil {
		l.cutAfter(ctx, nc)
		l.socket = newVerbatim(nc, receive, l.End)
		if err = l.begin(ctx, d, name, attach); err != nil {
			l.Close()
		}
	}
	if err != nil {
		return fmt.Errorf("connect to %s: %w", l.URI.Redacted(), explain(err, l.URI))
	}
	return nil
}

func (l *link10) begin(ctx context.Context, d Dialer, name string, attach func(context.Context) error) (err error) {
	o := l.URI.Options()
	sasl := map[string]azure.SASLType{
		"plain": azure.SASLTypePlain(l.URI.Credentials()), "anon": azure.SASLTypeAnonymous(),
		"external": azure.SASLTypeExternal(""),
	}
	login, cancel := context.WithTimeout(ctx, o.ConnectTimeout)
	defer cancel()
	l.conn, err = azure.NewConn(login, l.socket, &azure.ConnOptions{
		ContainerID: o.ContainerID, HostName: o.Hostname, SASLType: sasl[o.SASL],
		MaxFrameSize: uint32(min(o.FrameMax, largestFrame)), IdleTimeout: cmp.Or(o.IdleTimeout, -1),
		WriteTimeout: endlessWrite,
		Properties:   map[string]any{"product": d.Product, "version": d.Version, "connection_name": name},
	})
	if err != nil {
		return fmt.Errorf("log in: %w", err)
	}
	ctx, cancel = context.WithTimeout(ctx, attachTimeout)
	defer cancel()
	if l.session, err = l.conn.NewSession(ctx, nil); err != nil {
		return fmt.Errorf("begin a session: %w", err)
	}
	return attach(ctx)
}

// Close ends the connection in order, if the broker answers in time. Whatever is lost with it is delivered again, so
// errors do not matter.
func (l *link10) Close() {
	l.End(outbound.ErrClosed)
	defer l.release()
	defer l.socket.Close()
	defer time.AfterFunc(finishTimeout, func() { _ = l.socket.Close() }).Stop()
	if l.session != nil {
		_ = l.session.Close(context.Background())
	}
	if l.conn != nil {
		_ = l.conn.Close()
	}
}
