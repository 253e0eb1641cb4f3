package chain

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"warren/bench/load/hist"
)

// batch is the largest number of messages in one write. A real client also batches when its window has room.
const batch = 64

// filler is the value of every byte of a message. It is not zero, because a virtual disk may store zeros for free.
const filler = 'm'

// Load sends messages into a chain until Close, with a limit on the number of unacknowledged messages (the window).
type Load struct {
	conn   net.Conn
	size   int
	window int
	rate   float64
	work   sync.WaitGroup

	mu      sync.Mutex
	room    sync.Cond
	sent    []time.Time // send times of the unacknowledged messages, the oldest first
	acked   uint64
	latency *hist.Hist
	err     error
}

// Begin connects to the first node and starts sending messages of size bytes, of which at most window are unacknowledged. rate is in
// messages per second; 0 means as fast as the window allows.
func Begin(addr string, size, window int, rate float64) (*Load, error) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("connect to the chain: %w", err)
	}
	l := &Load{conn: conn, size: size, window: window, rate: rate, latency: &hist.Hist{}}
	l.room.L = &l.mu
	l.work.Go(func() { l.end(l.send()) })
	l.work.Go(func() { l.end(l.receive()) })
	return l, nil
}

// Cut returns how many messages were acknowledged so far, and the latencies since the last Cut. It returns an error if the chain has
// broken.
func (l *Load) Cut() (acked uint64, latency *hist.Hist, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	latency, l.latency = l.latency, &hist.Hist{}
	return l.acked, latency, l.err
}

// Close ends the load, and with it the nodes.
func (l *Load) Close() {
	l.end(net.ErrClosed)
	l.work.Wait()
}

func (l *Load) end(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		l.err = err
	}
	l.room.Broadcast()
	_ = l.conn.Close()
}

func (l *Load) send() error {
	due := time.Now()
	for b := bytes.Repeat([]byte{filler}, min(l.window, batch)*l.size); ; {
		if l.rate > 0 {
			due = due.Add(time.Duration(float64(time.Second) / l.rate))
			sleepUntil(due)
		}
		l.mu.Lock()
		for len(l.sent) >= l.window && l.err == nil {
			l.room.Wait()
		}
		n := min(l.window-len(l.sent), batch)
		now := time.Now()
		if l.rate > 0 {
			n, now = 1, due
		}
		for range n {
			l.sent = append(l.sent, now)
		}
		err := l.err
		l.mu.Unlock()
		if err != nil {
			return err
		}
		if _, err := l.conn.Write(b[:n*l.size]); err != nil {
			return fmt.Errorf("send to the chain: %w", err)
		}
	}
}

// sleepUntil sleeps with a system call, because Go's timers wake an idle process up to a millisecond late.
func sleepUntil(t time.Time) {
	for d := time.Until(t); d > 0; d = time.Until(t) {
		ts := unix.NsecToTimespec(d.Nanoseconds())
		_ = unix.Nanosleep(&ts, nil) // the loop continues an interrupted sleep
	}
}

func (l *Load) receive() error {
	for b := make([]byte, 8); ; {
		if _, err := io.ReadFull(l.conn, b); err != nil {
			return fmt.Errorf("read the chain's acknowledgements: %w", err)
		}
		if err := l.acknowledged(binary.BigEndian.Uint64(b) / uint64(l.size)); err != nil {
			return err
		}
	}
}

func (l *Load) acknowledged(messages uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := messages - l.acked
	if messages < l.acked || n > uint64(len(l.sent)) {
		return errors.New("the chain acknowledges what was not sent")
	}
	now := time.Now()
	for _, t := range l.sent[:n] {
		l.latency.Record(now.Sub(t))
	}
	l.sent, l.acked = l.sent[n:], messages
	l.room.Broadcast()
	return nil
}
