package connlimit

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

type conn struct {
	net.Conn
	*Slot
	from   byte
	closed bool
}

func (c *conn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, c.from)} }
func (c *conn) Close() error         { c.closed = true; return nil }

// arrive takes a place, which must take so long.
func arrive(t *testing.T, s *Set, from byte, wait time.Duration) *conn {
	t.Helper()
	c, began := &conn{from: from}, time.Now()
	var err error
	if c.Slot, err = s.Take(t.Context(), c); err != nil || time.Since(began) != wait {
		t.Fatalf("waited %v for a place, want %v; error: %v", time.Since(began), wait, err)
	}
	return c
}

func TestOldestOfTheGreediestAddressYields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(3)
		modest := arrive(t, s, 1, 0)
		time.Sleep(time.Second)
		older := arrive(t, s, 2, 0)
		time.Sleep(minHold / 2)
		newer := arrive(t, s, 2, 0)
		arrive(t, s, 3, minHold/2)
		if modest.closed || !older.closed || newer.closed {
			t.Errorf("closed: modest %v, older %v, newer %v", modest.closed, older.closed, newer.closed)
		}
	})
}

func TestKeptPlacesAreWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(1)
		served, late := arrive(t, s, 1, 0), &conn{}
		served.MarkBusy()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := s.Take(ctx, late); !errors.Is(err, net.ErrClosed) || !late.closed || served.closed {
			t.Fatalf("error %v; closed: late %v, served %v", err, late.closed, served.closed)
		}
		served.MarkIdle()
		next := arrive(t, s, 1, minHold)
		served.Release() // it has no place any more, and frees none
		time.AfterFunc(time.Millisecond, next.Release)
		arrive(t, s, 1, time.Millisecond)
		if next.closed || !served.closed {
			t.Errorf("closed: the one that left %v, the offered one %v", next.closed, served.closed)
		}
	})
}
