package bridge

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/amqp10wire"
	"warren/metadata/base/clock"
)

// This file sets up a link10, a shovel's connection to a broker of AMQP 1.0 with one session and one link. The handshake reads the broker's
// frames itself, and starts the reader goroutine only afterwards. Frames are sent through the writer goroutine from the beginning.

const (
	// usualFrame is the frame size that is requested unless the URI names one.
	usualFrame = 64 << 10
	// durableTerminus is the terminus durability that RabbitMQ's shovels request. It makes a queue that the broker declares for the link
	// durable.
	durableTerminus = 2
)

// open connects as Dialer.Dial does, and attaches the link that a describes. name is the connection's name, which the broker shows to
// operators.
func (l *link10) open(ctx context.Context, d Dialer, name string, r role, a *amqp10wire.Attach) (err error) {
	l.Mailbox, l.role, l.changed = amqpclient.NewMailbox(d.Budget), r, sync.NewCond(&l.mu)
	l.pending, l.reportDue, l.readerDone = make(chan struct{}, 1), make(chan struct{}, 1), make(chan struct{})
	if l.socket, err = d.Network.Connect(ctx, l.URI.Unredacted()); err == nil {
		err = l.handshake(ctx, d, name, a)
	}
	if err != nil {
		return fmt.Errorf("connect to %s: %w", l.URI.Redacted(), explainDialError(err, l.URI))
	}
	return nil
}

// handshake starts the writer, logs in, attaches the link a, and starts the reader. After a failure the connection is
// closed.
func (l *link10) handshake(ctx context.Context, d Dialer, name string, a *amqp10wire.Attach) error {
	o := l.URI.Options()
	l.in = bufio.NewReader(watchedSocket{l.socket, o.IdleTimeout})
	l.delayedCloser.closeAfter(ctx, l.socket)
	l.workers.Go(l.write)
	defer context.AfterFunc(ctx, func() { l.closeSocket(ctx.Err()) })()
	err := l.step("log in", o.ConnectTimeout, func() error { return l.logIn(d, name) })
	if err == nil {
		err = l.step("attach the link", callTimeout, func() error { return l.attach(a) })
	}
	l.workers.Go(func() {
		defer close(l.readerDone)
		if err := amqpclient.RecoverPanic(l.read); err != nil {
			l.closeSocket(err)
		}
	})
	if err != nil {
		l.Close()
	}
	return err
}

// step runs one part of the handshake, and cuts the connection if the part fails or exceeds the time limit.
func (l *link10) step(what string, limit time.Duration, do func() error) error {
	defer time.AfterFunc(limit, func() { l.closeSocket(fmt.Errorf("the broker has not answered within %s", clock.Words(limit))) }).Stop()
	if err := amqpclient.RecoverPanic(do); err != nil {
		l.closeSocket(err)
	}
	if err := l.Err(); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// sendLocking is send for a caller that does not hold mu.
func (l *link10) sendLocking(p amqp10wire.Performative) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.send(p)
}

// expect reads a frame of one kind.
func (l *link10) expect(kind amqp10wire.Kind) (frame10, error) {
	f, err := l.next()
	if err == nil && amqp10wire.Name(f.Performative) != kind.String() {
		err = cmp.Or(closeReason(f.Performative), fmt.Errorf("the broker sent %s instead of %v", amqp10wire.Name(f.Performative), kind))
	}
	return f, err
}

// exchangeHeaders sends a protocol header, and fails with a remedy unless the broker answers with the same header.
func (l *link10) exchangeHeaders(header string) error {
	l.mu.Lock()
	l.out = append(l.out, header...)
	l.mu.Unlock()
	wake(l.pending)
	switch answer, err := l.take(len(header)); {
	case err != nil || string(answer) == header:
		return err
	case string(answer) == amqp10wire.HeaderSASL:
		return errors.New("the broker demands SASL: set the URI's option sasl to plain, anon or external")
	case string(answer) == amqp10wire.HeaderAMQP:
		return errors.New("the broker does not use SASL: add the option sasl=none to the URI")
	default:
		return fmt.Errorf("the broker does not speak AMQP 1.0 on this port, or only with TLS: it answers %q", answer)
	}
}

// expectSASL returns the first field of a frame of SASL.
func (l *link10) expectSASL(kind amqp10wire.Kind) (any, error) {
	f, err := l.expect(kind)
	if err != nil {
		return nil, err
	}
	fields := amqp10wire.Items(f.Described().Value)
	if len(fields) == 0 {
		return nil, fmt.Errorf("the broker's %v is empty", kind)
	}
	return fields[0], nil
}

// authenticate performs the SASL exchange that the URI's option sasl chooses. With sasl=none it does nothing.
func (l *link10) authenticate() error {
	user, password := l.URI.Credentials()
	init := map[string]*amqp10wire.SASLInit{
		"plain":    {Mechanism: "PLAIN", Response: []byte("\x00" + user + "\x00" + password)},
		"anon":     {Mechanism: "ANONYMOUS", Response: []byte("anonymous")},
		"external": {Mechanism: "EXTERNAL"},
	}[l.URI.Options().SASL]
	if init == nil {
		return nil
	}
	if err := l.exchangeHeaders(amqp10wire.HeaderSASL); err != nil {
		return err
	}
	offered, err := l.expectSASL(amqp10wire.KindSASLMechanisms)
	if err != nil {
		return err
	}
	if !slices.Contains(amqp10wire.Items(offered), any(init.Mechanism)) {
		return fmt.Errorf("the broker offers the mechanisms %.200q, and not %s: change the URI's user, or its option sasl",
			fmt.Sprint(amqp10wire.Items(offered)), init.Mechanism)
	}
	l.sendLocking(init)
	switch outcome, err := l.expectSASL(amqp10wire.KindSASLOutcome); {
	case err != nil || outcome == amqp10wire.SASLOK:
		return err
	case outcome == amqp10wire.SASLRefused:
		return errors.New("the user or the password in the URI is refused")
	default:
		return fmt.Errorf("the broker cannot check the login: the outcome of SASL is %.20q", fmt.Sprint(outcome))
	}
}

// uniqueName returns a random name for a container or link. Some brokers refuse a name that a lost connection still has.
func uniqueName() string { return fmt.Sprintf("warren-%016x", rand.Uint64()) }

// logIn authenticates, exchanges the frames "open", and notes the broker's frame size and idle timeout.
func (l *link10) logIn(d Dialer, name string) error {
	if err := l.authenticate(); err != nil {
		return err
	}
	if err := l.exchangeHeaders(amqp10wire.HeaderAMQP); err != nil {
		return err
	}
	o := l.URI.Options()
	l.sendLocking(&amqp10wire.Open{
		ContainerID: cmp.Or(o.ContainerID, uniqueName()), Hostname: o.Hostname, ChannelMax: 1<<16 - 1,
		MaxFrameSize: uint32(min(cmp.Or(o.FrameMax, usualFrame), largestFrame)),
		IdleTimeout:  uint32(o.IdleTimeout.Milliseconds() / 2), // as section 2.4.5 advises
		Properties: amqp10wire.Map{
			{Key: amqp10wire.Symbol("product"), Value: d.Product}, {Key: amqp10wire.Symbol("version"), Value: d.Version},
			{Key: amqp10wire.Symbol("connection_name"), Value: name},
		},
	})
	f, err := l.expect(amqp10wire.KindOpen)
	if errors.Is(err, io.EOF) {
		return errors.New("the broker has hung up, and its log says why: " +
			"the virtual host may not exist or be full, or the user may have no access to it")
	} else if err != nil {
		return err
	}
	open := f.Performative.(*amqp10wire.Open)
	if open.MaxFrameSize < amqp10wire.MinFrameSize {
		return fmt.Errorf("the broker's max-frame-size is %d, and must be at least %d", open.MaxFrameSize, amqp10wire.MinFrameSize)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	platform, _ := amqp10wire.Text(open.Properties.Get("platform")) // not "product", where Warren gives the same name as RabbitMQ
	l.brokerNeedsBody = strings.HasPrefix(platform, "Erlang")       // RabbitMQ ends a link for a message without a body
	l.maxPayload = int(min(open.MaxFrameSize, largestFrame)) - amqp10wire.MaxTransferHead
	if open.IdleTimeout > 0 {
		l.keepAlive = max(time.Duration(open.IdleTimeout)*time.Millisecond/2, replyPace)
	}
	return nil
}

// attach begins the session and attaches the link. If the broker refuses the link with a detach, attach returns nil, and
// Err has the broker's reason.
func (l *link10) attach(a *amqp10wire.Attach) error {
	l.sendLocking(&amqp10wire.Begin{IncomingWindow: sessionWindow, OutgoingWindow: sessionWindow, HandleMax: 1<<32 - 1})
	f, err := l.expect(amqp10wire.KindBegin)
	if err != nil {
		return err
	}
	begin := f.Performative.(*amqp10wire.Begin)
	l.channel, l.nextIncoming, l.remoteWindow = f.channel, begin.NextOutgoingID, begin.IncomingWindow
	a.Name = uniqueName()
	l.sendLocking(a)
	for attached := false; !attached && l.Err() == nil; {
		if f, err = l.next(); err != nil {
			return err
		}
		if answer, ok := f.Performative.(*amqp10wire.Attach); ok {
			// A broker refuses a link by answering without its own terminus: the source for a receiving client, or the target for a sending
			// one.
			hasSource, hasTarget := a.Receiver && answer.Source != nil, !a.Receiver && answer.Target != nil
			attached = hasSource || hasTarget
			if !attached {
				l.handle = amqp10wire.Some(answer.Handle)
				continue // a detach follows with the reason
			}
			if answer.Receiver == a.Receiver {
				return errors.New("the broker has attached a link of the wrong direction")
			}
		}
		if err := l.dispatch(f); err != nil {
			return err
		}
	}
	return nil
}
