package bridge

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/metadata/state"
)

var errAway = errors.New("the other broker is away")

// script is a job whose attempts end as a list says, and then stay until they are stopped.
type script struct {
	ends  []error
	times []time.Duration // of the beginnings
	begun time.Time
	done  int
}

func (s *script) job(version string, retry time.Duration) Job {
	s.begun = time.Now()
	return Job{
		Key: Key{Kind: "shovel", VHost: "/", Name: "s"}, Version: version, Retry: retry,
		Run: func(ctx context.Context, p *Progress) error {
			s.times = append(s.times, time.Since(s.begun))
			p.Connected("a", "b")
			p.Moved(2)
			if n := len(s.times); n <= len(s.ends) {
				return s.ends[n-1]
			}
			<-ctx.Done()
			return ctx.Err()
		},
		Done: func(context.Context) error {
			s.done++
			if s.done < 3 {
				return errAway
			}
			return nil
		},
	}
}

func (r *Runner) stateOf(t *testing.T) (state, reason string) {
	t.Helper()
	all := r.Statuses("shovel")
	if len(all) != 1 || len(r.Statuses("federation")) != 0 {
		t.Fatalf("%d jobs, want one shovel", len(all))
	}
	return all[0].State, all[0].Reason
}

// A job that fails is tried again after its wait, and at once when an operator asks for it.
func TestRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := NewRunner(slog.New(slog.DiscardHandler)), &script{ends: []error{errAway, errAway}}
		defer r.Close()
		r.Set([]Job{s.job("1", 10*time.Second)})
		synctest.Wait()
		if state, reason := r.stateOf(t); state != Terminated || reason != errAway.Error() {
			t.Errorf("after a failure: %s, %q", state, reason)
		}
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if !r.Restart(Key{"shovel", "/", "s"}) || r.Restart(Key{"shovel", "/", "x"}) {
			t.Error("Restart does not tell which jobs there are")
		}
		synctest.Wait()
		if state, reason := r.stateOf(t); state != Running || reason != "" {
			t.Errorf("once it runs: %s, %q", state, reason)
		}
		r.Restart(Key{"shovel", "/", "s"})
		synctest.Wait()
		if want := []time.Duration{0, 10 * time.Second, 10 * time.Second, 10 * time.Second}; !slices.Equal(s.times, want) {
			t.Errorf("began at %v, want %v", s.times, want)
		}
	})
}

// Without a wait the first failure ends the job, until an operator has it begin anew.
func TestFailsForGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := NewRunner(slog.New(slog.DiscardHandler)), &script{ends: []error{errAway}}
		defer r.Close()
		r.Set([]Job{s.job("1", 0)})
		time.Sleep(24 * time.Hour)
		if state, _ := r.stateOf(t); state != Terminated || len(s.times) != 1 {
			t.Errorf("%s after %d attempts", state, len(s.times))
		}
		r.Restart(Key{"shovel", "/", "s"})
		synctest.Wait()
		if state, _ := r.stateOf(t); state != Running {
			t.Errorf("begun anew, it is %s", state)
		}
	})
}

// A job that is done says so to the cluster until the cluster has heard it.
func TestDoneIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := NewRunner(slog.New(slog.DiscardHandler)), &script{ends: []error{nil}}
		defer r.Close()
		r.Set([]Job{s.job("1", time.Second)})
		time.Sleep(time.Minute)
		if state, reason := r.stateOf(t); state != Terminated || reason != "done" || s.done != 3 || len(s.times) != 1 {
			t.Errorf("%s (%s), told %d times, %d attempts", state, reason, s.done, len(s.times))
		}
	})
}

// A job's new version begins when the old one has ended, also if that takes a while and the job was gone in between, so that no message is moved by both. The same version
// goes on undisturbed. A job that another node may still be at work on waits.
func TestNewVersionWaitsForTheOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRunner(slog.New(slog.DiscardHandler))
		started, atWork := time.Now(), 0
		var log []string
		job := func(version string, wait time.Duration) []Job {
			return []Job{{Key: Key{Name: "s"}, Version: version, StartDelay: wait, Retry: time.Second, Run: func(ctx context.Context, _ *Progress) error {
				atWork++
				if atWork > 1 {
					t.Error("two versions at work at once")
				}
				log = append(log, version+" "+time.Since(started).String())
				<-ctx.Done()
				time.Sleep(3 * time.Second) // finishes what is under way
				atWork--
				return ctx.Err()
			}}}
		}
		r.Set(job("1", 5*time.Second))
		time.Sleep(8 * time.Second)
		r.Set(job("1", 0))
		r.Set(job("2", 0))
		r.Set(nil)
		r.Set(job("3", 0))
		time.Sleep(8 * time.Second)
		r.Set(nil)
		r.Close()
		if atWork != 0 {
			t.Error("Close did not wait for the job")
		}
		r.Set(job("4", 0))
		synctest.Wait()
		if len(r.last) != 0 {
			t.Errorf("%d jobs that ended are remembered", len(r.last))
		}
		if want := []string{"1 5s", "3 11s"}; !slices.Equal(log, want) {
			t.Errorf("%v, want %v", log, want)
		}
	})
}

// Operators see each refusal while it lasts. A queue that is full again and again does not fill the log.
func TestRefusalsAreLoggedOnce(t *testing.T) {
	var log strings.Builder
	p := &Progress{log: slog.New(slog.NewTextHandler(&log, nil))}
	for _, why := range []error{ErrNacked, ErrNacked, errUnroutable} {
		p.Refused(why)
		if p.read().State != Blocked || p.read().Reason != why.Error() {
			t.Errorf("refused: %+v", p.read())
		}
		p.Refused(nil)
		if p.read().State != Running || p.read().Reason != "" {
			t.Errorf("taken: %+v", p.read())
		}
	}
	if strings.Count(log.String(), "\n") != 2 {
		t.Errorf("logged:\n%s", &log)
	}
}

// A job that has become another node's is given up, whatever it waits for.
func TestWaitingJobsEnd(t *testing.T) {
	for name, c := range map[string]struct {
		wait time.Duration
		ends []error
	}{"the node before": {wait: time.Hour}, "the next attempt": {ends: []error{errAway}}, "its removal": {ends: []error{nil}}} {
		synctest.Test(t, func(t *testing.T) {
			r, s := NewRunner(slog.New(slog.DiscardHandler)), &script{ends: c.ends}
			defer r.Close()
			job := s.job("1", time.Hour)
			job.StartDelay = c.wait
			r.Set([]Job{job})
			synctest.Wait()
			r.Set(nil)
			time.Sleep(2 * time.Hour)
			if len(s.times) != len(c.ends) || s.done > 1 || len(r.Statuses("shovel")) > 0 {
				t.Errorf("waiting for %s: %d attempts, %d removals, %v", name, len(s.times), s.done, r.Statuses("shovel"))
			}
		})
	}
}

// Jobs of one name in two virtual hosts have nothing in common. Each counts over its attempts, and logs a failure that repeats itself once.
func TestStatusesOfSeveralJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		r := NewRunner(slog.New(slog.NewTextHandler(&log, nil)))
		defer r.Close()
		var jobs []Job
		for i, key := range []Key{{"shovel", "w", "a"}, {"shovel", "v", "b"}, {"shovel", "v", "a"}} {
			jobs = append(jobs, (&script{ends: slices.Repeat([]error{errAway}, i)}).job("1", time.Second))
			jobs[i].Key = key
		}
		r.Set(jobs)
		time.Sleep(time.Minute)
		synctest.Wait()
		var got []string
		for _, s := range r.Statuses("shovel") {
			got = append(got, fmt.Sprint(s.Key.VHost, s.Key.Name, s.Moved))
		}
		if want := []string{"va6", "vb4", "wa2"}; !slices.Equal(got, want) || strings.Count(log.String(), "\n") != 2 {
			t.Errorf("%v, want %v; logged:\n%s", got, want, &log)
		}
	})
}

// A job whose nodes keep dying waits ever longer, and in the end for an operator. One that runs well is forgiven.
func TestJobAfterCrashes(t *testing.T) {
	for crashes, wait := range map[int]time.Duration{2: 0, 3: time.Minute, 5: 16 * time.Minute, 6: 24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			r := NewRunner(slog.New(slog.DiscardHandler))
			defer r.Close()
			notes, began, start := make(chan *state.NoteProgress, 2), make(chan time.Duration, 1), time.Now()
			j := Job{Key: Key{Kind: "k"}, Run: func(ctx context.Context, _ *Progress) error {
				began <- time.Since(start)
				<-ctx.Done()
				return ctx.Err()
			}}
			note := func(_ context.Context, n *state.NoteProgress) error { notes <- n; return nil }
			r.Set([]Job{j.WithHistory(&state.Parameter{Crashes: crashes}, time.Hour, note)})
			synctest.Wait()
			if s := r.Statuses("k")[0]; (s.State == Terminated && strings.Contains(s.Reason, "in a row died")) != (wait > 0) {
				t.Errorf("after %d crashes it is %s (%s)", crashes, s.State, s.Reason)
			}
			if crashes == stopFrom {
				time.Sleep(wait)
				r.Restart(j.Key)
			}
			if got := <-began; got != wait {
				t.Errorf("after %d crashes it began after %v, want %v", crashes, got, wait)
			}
			if first, second := <-notes, <-notes; !first.Began || !second.Steady || time.Since(start) != wait+steadyAfter {
				t.Errorf("noted %+v, and after %v %+v", first, time.Since(start), second)
			}
		})
	}
}

// An orderly stop clears the count of a job that has begun, and of no job that is held back or has no count.
func TestOrderlyStopForgetsCrashes(t *testing.T) {
	for crashes, want := range map[int]bool{0: false, pauseFrom - 1: true, pauseFrom: false} {
		synctest.Test(t, func(t *testing.T) {
			r := NewRunner(slog.New(slog.DiscardHandler))
			defer r.Close()
			j := Job{Key: Key{Kind: "k"}, Run: func(ctx context.Context, _ *Progress) error {
				<-ctx.Done()
				return ctx.Err()
			}}
			steady := false
			note := func(_ context.Context, n *state.NoteProgress) error { steady = n.Steady; return nil }
			r.Set([]Job{j.WithHistory(&state.Parameter{Crashes: crashes}, time.Hour, note)})
			synctest.Wait()
			if err := r.ForgetCrashes(t.Context()); err != nil || steady != want {
				t.Errorf("after %d crashes, the job is noted as steady: %v, %v", crashes, steady, err)
			}
		})
	}
}

func TestPanicFailsOnlyTheJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRunner(slog.New(slog.DiscardHandler))
		defer r.Close()
		r.Set([]Job{{Key: Key{Kind: "k"}, Run: func(context.Context, *Progress) error { panic("a bug") }}})
		synctest.Wait()
		if s := r.Statuses("k")[0]; s.State != Terminated || s.Reason != "internal error: a bug" {
			t.Errorf("it is %s (%s)", s.State, s.Reason)
		}
	})
}
