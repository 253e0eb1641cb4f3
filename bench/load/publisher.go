package load

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"sync/atomic"
	"time"

	"warren/bench/load/hist"
	"warren/bench/load/ledger"
)

const (
	sendBatch   = 64                     // most messages that are sent with one reading of the clock
	redialEvery = 5 * time.Millisecond   // pause between attempts to reconnect
	redialLimit = 120 * time.Second      // time after which a client gives up reconnecting
	seriesSlice = 10 * time.Millisecond  // resolution of the latency series
	stallNever  = time.Duration(1 << 62) // stands for an answer that has not come yet
)

// PublisherConfig says what a publisher does.
type PublisherConfig struct {
	URIs       []string // the first is used, and the next one after each lost connection
	Library    Library
	Queue      string
	Size       int // bytes, at least ledger.HeadSize
	Persistent bool
	Window     int     // most unconfirmed messages in flight
	Rate       float64 // messages per second; 0: as fast as the window allows
	Reconnect  bool    // go on after the connection is lost
	Messages   uint64  // stop after so many; 0: until Stop
}

// Publisher is a running publisher.
type Publisher struct {
	client
	cfg  PublisherConfig
	book *ledger.Book
	wake chan struct{} // signals that confirms have arrived

	due     []int64 // when each message was due, in Unix nanoseconds, by its number modulo the length (a power of two)
	written atomic.Uint64
	settled atomic.Uint64
	low     atomic.Uint64

	// guarded by mu
	latency    *hist.Hist
	late       time.Duration // the longest that the generator itself was behind its schedule without being held back
	reconnects int
	now        time.Time // arrival time of the confirm that is being settled
}

// startPublisher starts a publisher, which records its messages in book. It runs until it is stopped, has sent cfg.Messages, or fails.
func startPublisher(ctx context.Context, cfg PublisherConfig, book *ledger.Book, origin time.Time) *Publisher {
	p := &Publisher{
		cfg: cfg, book: book, wake: make(chan struct{}, 1), due: make([]int64, 1<<bits.Len(uint(8*cfg.Window))), latency: new(hist.Hist),
	}
	p.init(origin)
	p.start(func() error { return p.run(ctx) })
	return p
}

func (p *Publisher) run(ctx context.Context) error {
	pace := pacer{rate: p.cfg.Rate}
	for attempt := 0; ; attempt++ {
		conn, err := dial(ctx, p.cfg.Library, p.cfg.URIs, attempt, p.cfg.Reconnect && attempt > 0, p.stop)
		if err != nil {
			return fmt.Errorf("publisher %d: %w", p.book.ID, err)
		}
		if conn == nil {
			return nil // stopped while reconnecting
		}
		err = p.session(ctx, conn, &pace)
		p.mu.Lock()
		p.late = pace.late
		p.mu.Unlock()
		if err == nil {
			return nil
		}
		p.settled.Add(p.book.GiveUp())
		p.low.Store(p.book.Low())
		if !p.cfg.Reconnect || errors.Is(err, ledger.ErrNeverPublished) || errors.Is(err, ledger.ErrTwice) || ctx.Err() != nil {
			return fmt.Errorf("publisher %d: %w", p.book.ID, err)
		}
		p.mu.Lock()
		p.reconnects++
		p.mu.Unlock()
	}
}

// dial connects to one of the URIs. If again is set, it retries until it succeeds or redialLimit has passed. It returns a nil connection if
// stop is closed first.
func dial(ctx context.Context, library Library, uris []string, attempt int, again bool, stop <-chan struct{}) (connection, error) {
	ctx, cancel := context.WithTimeout(ctx, redialLimit)
	defer cancel()
	for i := attempt; ; i++ {
		conn, err := library.dial(ctx, uris[i%len(uris)])
		if err == nil || !again {
			return conn, err
		}
		select {
		case <-stop:
			return nil, nil
		case <-ctx.Done():
			return nil, err
		case <-time.After(redialEvery):
		}
	}
}

// session publishes over one connection until it is stopped and all is settled, or something fails.
func (p *Publisher) session(ctx context.Context, conn connection, pace *pacer) error {
	if err := conn.startPublishing(p.cfg); err != nil {
		return errors.Join(err, conn.Close())
	}
	base := p.written.Load()
	read := make(chan error, 1)
	go func() { read <- p.readConfirms(conn, base) }() // ends when conn is closed, below
	err := p.write(ctx, conn, pace, read)
	closed := conn.Close()
	if err == nil {
		<-read
		return closed
	}
	if _, ok := errors.AsType[*readError](err); !ok {
		if other := <-read; other != nil && !conn.Closed() {
			err = errors.Join(err, other)
		}
	}
	return err
}

// readError marks an error that came from the goroutine which reads confirms.
type readError struct{ error }

func (e *readError) Unwrap() error { return e.error }

// write publishes as fast as the confirm window and the schedule allow. It returns once the publisher is stopped or has sent all its
// messages, and all are settled.
func (p *Publisher) write(ctx context.Context, conn connection, pace *pacer, read <-chan error) error {
	var head []byte
	stop := p.stop
	for stopping := false; ; {
		select {
		case err := <-read:
			return &readError{err}
		case <-ctx.Done():
			return ctx.Err()
		case <-stop:
			stopping, stop = true, nil
		default:
		}
		sent, settled := p.written.Load(), p.settled.Load()
		free := min(uint64(p.cfg.Window)-(sent-settled), uint64(len(p.due))-(sent-p.low.Load()))
		if stopping || p.cfg.Messages > 0 && sent >= p.cfg.Messages {
			if sent == settled {
				return conn.Flush()
			}
			free = 0
		} else if p.cfg.Messages > 0 {
			free = min(free, p.cfg.Messages-sent)
		}
		if free == 0 {
			pace.held = true
			if err := p.waitConfirms(ctx, conn, stop, read); err != nil {
				return err
			}
			continue
		}
		n, first := pace.due(min(free, sendBatch))
		if n == 0 {
			if err := conn.Flush(); err != nil {
				return err
			}
			pace.sleep()
			continue
		}
		seq := p.book.Send(n)
		for i := range n {
			at := pace.at(first + i)
			p.due[(seq+i)&uint64(len(p.due)-1)] = at.UnixNano()
			head = ledger.Head{Book: p.book.ID, Seq: seq + i, At: at}.Append(head[:0])
			conn.Publish(head)
		}
		p.written.Add(n)
		if conn.Full() || free == n {
			if err := conn.Flush(); err != nil {
				return err
			}
		}
	}
}

// waitConfirms flushes the buffered messages and waits until a confirm arrives.
func (p *Publisher) waitConfirms(ctx context.Context, conn connection, stop <-chan struct{}, read <-chan error) error {
	if err := conn.Flush(); err != nil {
		return err
	}
	select {
	case <-p.wake:
	case <-stop: // stop stays closed, so the caller sees it too
	case err := <-read:
		return &readError{err}
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}
