package amqpclient

import (
	"bytes"
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/memory"
	"warren/metadata/base/must"
)

// smallBudget gives each window the smallest size.
func smallBudget() *Budget { return &Budget{Pool: memory.NewPool(4 * minWindow)} }

var tooLarge = bytes.Repeat([]byte("large"), minWindow)

// consumer is a window that a source fills.
type consumer struct {
	*Window
	t   *testing.T
	box *Mailbox
}

func newConsumer(t *testing.T, b *Budget) consumer {
	box := NewMailbox(b)
	c := consumer{box.OpenWindow(), t, box}
	t.Cleanup(func() { c.Close(); time.Sleep(2 * WindowPollInterval) })
	return c
}

func (c consumer) offer(count, size int) {
	go func() { // the bubble waits for it
		for range count {
			c.box.Deliver(Delivery{Content: Content{Body: tooLarge[:size]}})
		}
	}()
}

func (c consumer) gets(want int, when string) []Delivery {
	c.t.Helper()
	time.Sleep(2 * WindowPollInterval)
	got, _ := c.box.Deliveries()
	if len(got) != want {
		c.t.Fatalf("%s: %d deliveries, want %d", when, len(got), want)
	}
	return got
}

func TestAFullWindowHoldsItsSourceBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := smallBudget()
		c := newConsumer(t, b)
		c.offer(10, minWindow/4)
		c.gets(4, "at first")
		c.Release(minWindow / 4)
		c.gets(1, "after a release")
		if c.Overflowed() || !c.IsCongested() || b.Used() != minWindow {
			t.Errorf("overflowed: %t, congested: %t, with %d bytes", c.Overflowed(), c.IsCongested(), b.Used())
		}
		c.Close()
		if b.Used() != 0 {
			t.Errorf("the closed window keeps %d bytes", b.Used())
		}
	})
}

func TestAWindowOverflowsRatherThanHoldAnAnswerBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConsumer(t, smallBudget())
		answered := c.box.ExpectAnswer()
		c.offer(10, minWindow/4)
		c.gets(8, "before the answer")
		if !c.Overflowed() {
			t.Error("the window does not say that it has thrown deliveries away")
		}
		answered()
		c.Release(2 * minWindow)
		c.offer(1, 1)
		c.gets(0, "behind the gap")
	})
}

func TestAMemoryAlarmStarvesAWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var over atomic.Bool
		b := smallBudget()
		b.Short = func() bool { return !over.Load() }
		c := newConsumer(t, b)
		c.offer(1, 1)
		c.gets(0, "during the alarm")
		if !c.IsBlockedByAlarm() {
			t.Error("the window does not say why it waits")
		}
		over.Store(true)
		c.gets(1, "after the alarm")
	})
}

func TestMessagesBeyondTheBudgetTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := smallBudget()
		first, second, third, small := newConsumer(t, b), newConsumer(t, b), newConsumer(t, b), newConsumer(t, b)
		first.offer(1, len(tooLarge))
		first.gets(1, "alone")
		second.offer(1, len(tooLarge))
		second.gets(0, "during the first turn")
		time.Sleep(turnInterval)
		second.gets(1, "while one is stuck")
		third.offer(1, len(tooLarge))
		time.Sleep(2 * turnInterval)
		third.gets(0, "while two are stuck")
		small.offer(1, minWindow)
		small.gets(1, "within the smallest window")
		first.Release(int64(len(tooLarge)))
		third.gets(1, "after the first turn")
	})
}

type directory string

func (directory) HasRoom(int64) bool           { return true }
func (d directory) Create() (SpoolFile, error) { return os.CreateTemp(string(d), "") }

func TestASpooledBodyTakesNoMemoryAndIsNotSentAltered(t *testing.T) {
	inBroker(t, Login{}, func(t *testing.T, target *broker) {
		b := smallBudget()
		b.Spool = directory(t.TempDir())
		c := newConsumer(t, b)
		c.UseSpool()
		c.offer(1, len(tooLarge))
		m := c.gets(1, "with a spool")[0].Content
		if body, err := m.ReadBody(); err != nil || !bytes.Equal(body, tooLarge) || b.Used() != 0 {
			t.Fatalf("the body is altered, or takes %d bytes: %v", b.Used(), err)
		}
		must.Succeed(t, target.ch.Publish(m, false))
		_, err := m.Spooled.file.WriteAt([]byte("?"), 0)
		must.Succeed(t, err)
		if _, err := m.ReadBody(); !errors.Is(err, ErrSpool) {
			t.Errorf("the damaged body reads with %v", err)
		}
		if err := target.ch.Publish(m, false); !errors.Is(err, ErrSpool) || target.ch.Err() == nil {
			t.Errorf("its publish gives %v, and the channel has %v", err, target.ch.Err())
		}
		c.Unspool(m.Spooled)
		if !errors.Is(m.Spooled.file.Close(), os.ErrClosed) {
			t.Error("the file has outlasted its last body")
		}
	})
}
