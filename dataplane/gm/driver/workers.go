package driver

import (
	"runtime"
	"sync"
	"time"
)

const (
	// crowd is how many actors that are not busy work at the same time, as long as they get on.
	crowd = 4
	// slowCrowd is how many do when they get on slowly, stuckCrowd when none gets on. Workers that wait for a lock look like those that
	// wait for a disk, and each further one makes that worse.
	slowCrowd  = 64
	stuckCrowd = 2048
	// growAfter is how long the line of actors may stand still before workers are added: those at work may wait for a disk.
	growAfter = 10 * time.Millisecond
	// yieldEvery is after how many actors from the line a worker lets other goroutines run.
	yieldEvery = 32
	// maxResting is how many workers wait for work, and restFor for how long. A new goroutine would have to grow its stack first, which
	// takes longer than most events.
	maxResting = 256
	restFor    = time.Second
)

// workers run the actors that have events: busy ones at once, others in the order of a line. The death of a node wakes every
// actor several times; without the line, each step of a busy one would wait for a step of all others.
type workers struct {
	all sync.WaitGroup

	mu      sync.Mutex
	stopped bool
	line    []*Actor // those that are not waiting any more have been hurried
	serving int      // workers that take from the line
	extra   int      // how many of them may be beyond crowd
	served  int      // actors of the line that have run since watch was set
	watch   *time.Timer
	set     time.Time // when watch was
	paused  time.Time // until when the line stands
	resting []chan job
	dismiss *time.Timer
}

// job is what a worker is to do: run an actor, if there is one, and then the line, if it serves.
type job struct {
	actor  *Actor
	serves bool
}

// add has an actor run. False: the workers were stopped.
func (w *workers) add(a *Actor, busy bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.stopped:
		return false
	case busy || w.serving < crowd && w.paused.IsZero():
		w.give(job{a, !busy})
	default:
		a.waiting.Store(true)
		w.line = append(w.line, a)
		if w.watch == nil {
			w.served, w.set, w.watch = 0, time.Now(), time.AfterFunc(growAfter, w.look)
		}
	}
	return true
}

// pause leaves the processors to busy actors for a while.
func (w *workers) pause(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped {
		return
	}
	w.paused = time.Now().Add(d)
	if w.watch == nil {
		w.watch = time.AfterFunc(growAfter, w.look)
	}
}

// resume is called with mu held.
func (w *workers) resume() {
	w.paused = time.Time{}
	for range min(crowd-w.serving, len(w.line)) {
		w.give(job{serves: true})
	}
}

// hurry has an actor run now if it waits in the line.
func (w *workers) hurry(a *Actor) {
	if !a.waiting.Load() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.stopped && a.waiting.Swap(false) {
		w.give(job{actor: a})
	}
}

// give is called with mu held.
func (w *workers) give(j job) {
	if j.serves {
		w.serving++
	}
	if last := len(w.resting) - 1; last >= 0 {
		w.resting[last] <- j
		w.resting = w.resting[:last]
		return
	}
	jobs := make(chan job, 1)
	jobs <- j
	w.all.Go(func() { w.work(jobs) })
}

func (w *workers) work(jobs chan job) {
	for j := range jobs {
		if j.actor != nil {
			j.actor.run()
		}
		if j.serves {
			w.serve()
		}
		w.rest(jobs)
	}
}

// serve runs the actors of the line until it is empty.
func (w *workers) serve() {
	for n, a := 1, w.next(false); a != nil; n, a = n+1, w.next(true) {
		a.run()
		if n%yieldEvery == 0 {
			runtime.Gosched()
		}
	}
}

// next takes the first actor of the line. After nil the caller serves no more.
func (w *workers) next(servedOne bool) *Actor {
	w.mu.Lock()
	defer w.mu.Unlock()
	if servedOne {
		w.served++
	}
	if w.serving > crowd+w.extra || !w.paused.IsZero() && !w.stopped {
		w.serving--
		return nil
	}
	for len(w.line) > 0 {
		a := w.line[0]
		w.line[0], w.line = nil, w.line[1:]
		if a.waiting.Swap(false) {
			return a
		}
	}
	w.line = nil
	w.serving--
	return nil
}

// look doubles the workers of a line that hardly moves, and halves them when it moves again. If it is late itself the processors are
// overloaded, and more workers would only delay heartbeats.
func (w *workers) look() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped || len(w.line) == 0 && w.paused.IsZero() {
		w.watch, w.extra = nil, 0
		return
	}
	most := slowCrowd
	if w.served == 0 {
		most = stuckCrowd
	}
	switch {
	case !w.paused.IsZero():
		if !time.Now().Before(w.paused) {
			w.resume()
		}
	case w.served > 4*w.serving || w.serving > most:
		w.extra /= 2
	case w.served <= w.serving && time.Since(w.set) < 2*growAfter:
		for range min(w.serving, len(w.line), most-w.serving) {
			w.give(job{serves: true})
		}
		w.extra = max(w.serving-crowd, 0)
	}
	w.served, w.set = 0, time.Now()
	w.watch.Reset(growAfter)
}

// rest keeps a worker for the next job, or ends it.
func (w *workers) rest(jobs chan job) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped || len(w.resting) == maxResting {
		close(jobs)
		return
	}
	w.resting = append(w.resting, jobs)
	if w.dismiss == nil {
		w.dismiss = time.AfterFunc(restFor, w.endResting)
	}
}

func (w *workers) endResting() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, jobs := range w.resting {
		close(jobs)
	}
	if w.dismiss != nil {
		w.dismiss.Stop()
	}
	w.resting, w.dismiss = nil, nil
}

// stop takes no more actors, and waits until those that were taken have run.
func (w *workers) stop() {
	w.mu.Lock()
	w.stopped = true
	w.resume()
	w.mu.Unlock()
	w.endResting()
	w.all.Wait()
}
