package diskwatch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
)

func open(t *testing.T, files vfs.FS) *Storage {
	t.Helper()
	s := New(Config{Dir: "queues", Files: vfs.Watch(files), Log: slog.New(slog.DiscardHandler), OnPressure: func() {}})
	if err := s.Open(1 << 20); err != nil {
		t.Fatal(err)
	}
	return s
}

// A disk that fails makes the node unfit until it works again, and the store is opened anew with what is really there.
func TestRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := memfs.New()
		s := open(t, files)
		if s.Failure() != "" || s.Stalled() != 0 {
			t.Errorf("a disk that works: %q, stalled for %v", s.Failure(), s.Stalled())
		}
		if why := s.Failure(); why != "" || !s.IsHanging(Timeout+1) || s.IsHanging(Timeout) {
			t.Errorf("a disk that hangs: %q", why)
		}
		q, _, err := s.Store().Open(1, backingqueue.Options{Durable: true})
		if err != nil {
			t.Fatal(err)
		}
		broken := errors.New("broken")
		var works atomic.Bool
		files.Fault(func(memfs.Op) error {
			if works.Load() {
				return nil
			}
			return broken
		})
		if _, err := q.Append(backingqueue.Entry{Seq: 1, Message: message.Message{Persistent: true, Body: []byte("x")}}); err != nil {
			t.Fatal(err)
		}
		q.Sync()
		cause := <-s.Failed()
		if !errors.Is(cause, broken) || !IsDiskError(cause) {
			t.Errorf("failed with %v", cause)
		}
		began, renewed := time.Now(), 0
		time.AfterFunc(10*time.Second, func() { works.Store(true) })
		renew := func() error {
			renewed++
			if renewed == 1 {
				return broken
			}
			if why := s.Failure(); why != "its disk failed: "+cause.Error() || s.Stalled() < 10*time.Second || s.IsHanging(time.Hour) {
				t.Errorf("while it fails: %q, stalled for %v", why, s.Stalled())
			}
			return nil
		}
		if !s.Recover(t.Context(), &DiskError{cause}, func() int64 { return 1 << 20 }, renew) {
			t.Error("it gave up")
		}
		if took := time.Since(began); took != (1+2+4+8+16)*time.Second || renewed != 2 || s.Failure() != "" || s.Stalled() != 0 {
			t.Errorf("recovered after %v, renewed %d times: %q", took, renewed, s.Failure())
		}
		if clean, err := s.Close(); !clean || err != nil {
			t.Errorf("closed: clean %v, %v", clean, err)
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		works.Store(false)
		if s.Recover(ended, cause, nil, nil) {
			t.Error("it recovered though the node stops")
		}
		if clean, _ := s.Close(); clean {
			t.Error("closed clean after a failure")
		}
	})
}

// Time in which the disk hangs does not count, unless the node is to stop.
func TestWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		running, stop := context.WithCancel(t.Context())
		after := func() string {
			began := time.Now()
			stalled := func() time.Duration {
				if since := time.Since(began); since > 2*time.Second && since < time.Minute {
					return since
				}
				return 0
			}
			ctx, cancel := WithDiskTimeout(running, 5*time.Second, stalled)
			defer cancel()
			<-ctx.Done()
			return fmt.Sprint(time.Since(began))
		}
		if took := after(); took != "1m2s" {
			t.Errorf("five seconds of a disk that hangs for one minute after two: %s", took)
		}
		stop()
		if took := after(); took != "5s" {
			t.Errorf("when the node is to stop: %s", took)
		}
	})
}

func TestErrors(t *testing.T) {
	if !IsDiskError(fmt.Errorf("close: %w", backingqueue.ErrFatal)) || IsDiskError(errors.New("declared down")) || !IsDiskError(&DiskError{errors.New("broken")}) {
		t.Error("an end that is of the disk is taken for another, or the other way round")
	}
	if err := (&DiskError{errors.New("x")}).Error(); !strings.Contains(err, "the disk failed: x") {
		t.Error(err)
	}
}

// However long a disk was broken, it is found to work within half a minute. Operators are told the first cause all the while.
func TestLongFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := open(t, memfs.New()), time.Now()
		defer s.Close()
		s.RecordFailure(errors.New("the cause"))
		s.Recover(t.Context(), errors.New("a consequence"), func() int64 { return 1 << 20 }, func() error {
			if why := s.Failure(); why != "its disk failed: the cause" || s.Stalled() != time.Since(began) {
				t.Errorf("%q, for %v", why, s.Stalled())
			}
			if time.Since(began) < 5*time.Minute {
				return errors.New("still broken")
			}
			return nil
		})
		if took := time.Since(began); took > 5*time.Minute+pauseMax {
			t.Errorf("recovered after %v", took)
		}
		if _, err := s.Usage(); err != nil {
			t.Errorf("the alarms ask the old store: %v", err)
		}
	})
}

// Whichever write, sync or close fails while the node stops, a stop that counts as clean has lost nothing.
func TestCleanMeansOnDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for steps := int32(0); ; steps++ {
			files := memfs.New()
			s := open(t, files)
			q, _, err := s.Store().Open(1, backingqueue.Options{Durable: true})
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			var done atomic.Int32
			files.Fault(func(memfs.Op) error {
				if done.Add(1) > steps {
					return syscall.EIO
				}
				return nil
			})
			_, refused := q.Append(backingqueue.Entry{Seq: 1, Message: message.Message{Persistent: true}})
			_ = q.Close() // the store has to know of a failure itself
			if clean, _ := s.Close(); !clean || refused != nil {
				continue
			}
			files.Fault(nil)
			s = open(t, files)
			defer s.Close()
			if q, _, err = s.Store().Open(1, backingqueue.Options{Durable: true}); err != nil || q.Stats().Messages != 1 {
				t.Errorf("clean after %d operations, but the message is gone: %v", steps, err)
			}
			return
		}
	})
}

// A start that fails before the store is open does not make a crash before it count as a clean stop.
func TestCloseWithoutAStore(t *testing.T) {
	files := memfs.New()
	files.Fault(func(memfs.Op) error { return syscall.EROFS })
	s := New(Config{Dir: "queues", Files: vfs.Watch(files), Log: slog.New(slog.DiscardHandler)})
	if err := s.Open(1 << 20); !errors.Is(err, syscall.EROFS) {
		t.Errorf("opened: %v", err)
	}
	if clean, err := s.Close(); clean || err != nil {
		t.Errorf("clean %v, %v", clean, err)
	}
}

func TestWrappedDiskError(t *testing.T) {
	s := New(Config{})
	s.RecordFailure(fmt.Errorf("start: %w", &DiskError{syscall.EIO}))
	if got := s.Failure(); got != "its disk failed: "+syscall.EIO.Error() {
		t.Errorf("operators read %q", got)
	}
}

func TestClosingGivesUpOnADiskThatFailsAndThenHangs(t *testing.T) {
	for takes, closes := range map[time.Duration]bool{Timeout / 2: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			s := open(t, memfs.New())
			defer s.Close()
			s.RecordFailure(errors.New("broken"))
			time.Sleep(time.Minute)
			if err := s.AwaitClosing(s.Stalled, func() error { time.Sleep(takes); return nil }); (err == nil) != closes {
				t.Errorf("a closing that takes %v: %v", takes, err)
			}
			time.Sleep(takes)
		})
	}
}
