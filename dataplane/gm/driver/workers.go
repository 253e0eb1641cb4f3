package driver

import (
	"runtime"
	"sync"
	"time"
)

const (
	// baseWorkers is how many workers normally run the actors that are not busy.
	baseWorkers = 4
	// slowWorkers is the limit on those workers while the line of waiting actors moves slowly, and stuckWorkers while it does not move at all.
	// Workers that wait for a lock look like those that wait for a disk, and each further worker makes lock contention worse.
	slowWorkers  = 64
	stuckWorkers = 2048
	// growAfter is how long the line may stand still before workers are added, because the running ones may be waiting for a disk.
	growAfter = 10 * time.Millisecond
	// yieldEvery is the number of actors after which a worker lets other goroutines run.
	yieldEvery = 32
	// maxResting is how many idle workers are kept, and restFor for how long. They are kept because a new goroutine would first have to
	// grow its stack, which takes longer than most events.
	maxResting = 256
	restFor    = time.Second
)

// workers is the pool of goroutines that run the actors with events. A busy actor, which clients use, runs at once. The others wait in a
// line (a FIFO queue) that a limited number of workers serve. The death of a node wakes every actor several times; without the line, each
// step of a busy actor would wait for a step of all others.
type workers struct {
	all sync.WaitGroup

	mu          sync.Mutex
	stopped     bool
	line        []*Actor // an entry whose Actor.waiting is false was already run by runNowIfWaiting
	serving     int      // workers that take from the line
	extra       int      // how many workers beyond baseWorkers may serve the line
	served      int      // actors of the line that have run since watch was set
	watch       *time.Timer
	set         time.Time // when watch was last set
	paused      time.Time // until when the line is not served
	idleWorkers []chan job
	idleTimer   *time.Timer
}

// job tells a worker to run an actor, if one is set, and then to serve the line, if serves is set.
type job struct {
	actor  *Actor
	serves bool
}

// add schedules an actor to run. It returns false if the workers were stopped.
func (w *workers) add(a *Actor, busy bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.stopped:
		return false
	case busy || w.serving < baseWorkers && w.paused.IsZero():
		w.assignJob(job{a, !busy})
	default:
		a.waiting.Store(true)
		w.line = append(w.line, a)
		if w.watch == nil {
			w.served, w.set, w.watch = 0, time.Now(), time.AfterFunc(growAfter, w.adaptSize)
		}
	}
	return true
}

// pause stops serving the line for d, which leaves the processors to busy actors.
func (w *workers) pause(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped {
		return
	}
	w.paused = time.Now().Add(d)
	if w.watch == nil {
		w.watch = time.AfterFunc(growAfter, w.adaptSize)
	}
}

// resume ends a pause, and starts workers for the line. mu is held.
func (w *workers) resume() {
	w.paused = time.Time{}
	for range min(baseWorkers-w.serving, len(w.line)) {
		w.assignJob(job{serves: true})
	}
}

// runNowIfWaiting has an actor run now if it waits in the line.
func (w *workers) runNowIfWaiting(a *Actor) {
	if !a.waiting.Load() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.stopped && a.waiting.Swap(false) {
		w.assignJob(job{actor: a})
	}
}

// assignJob hands a job to an idle worker, or starts a new one. mu is held.
func (w *workers) assignJob(j job) {
	if j.serves {
		w.serving++
	}
	if last := len(w.idleWorkers) - 1; last >= 0 {
		w.idleWorkers[last] <- j
		w.idleWorkers = w.idleWorkers[:last]
		return
	}
	jobs := make(chan job, 1)
	jobs <- j
	w.all.Go(func() { w.work(jobs) })
}

// work is the goroutine of one worker. It runs the jobs that it is given until its channel is closed.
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

// next removes and returns the first actor of the line. After it has returned nil, the caller no longer counts as serving.
func (w *workers) next(servedOne bool) *Actor {
	w.mu.Lock()
	defer w.mu.Unlock()
	if servedOne {
		w.served++
	}
	// A worker leaves the line if there are too many workers, or during a pause. After stop, a pause is ignored so that the line empties.
	if w.serving > baseWorkers+w.extra || !w.paused.IsZero() && !w.stopped {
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

// adaptSize runs every growAfter, and adapts the number of workers. It doubles them while the line hardly moves, and halves the extra ones
// when it moves again. If adaptSize itself runs late, it adds none: the processors are overloaded, and more workers would only delay
// heartbeats.
func (w *workers) adaptSize() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped || len(w.line) == 0 && w.paused.IsZero() {
		w.watch, w.extra = nil, 0
		return
	}
	most := slowWorkers
	if w.served == 0 {
		most = stuckWorkers
	}
	switch {
	case !w.paused.IsZero():
		if !time.Now().Before(w.paused) {
			w.resume()
		}
	case w.served > 4*w.serving || w.serving > most: // the line moves well, or has too many workers
		w.extra /= 2
	case w.served <= w.serving && time.Since(w.set) < 2*growAfter: // at most one actor per worker, and the timer was punctual
		for range min(w.serving, len(w.line), most-w.serving) {
			w.assignJob(job{serves: true})
		}
		w.extra = max(w.serving-baseWorkers, 0)
	}
	w.served, w.set = 0, time.Now()
	w.watch.Reset(growAfter)
}

// rest keeps a worker for the next job, or ends it.
func (w *workers) rest(jobs chan job) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped || len(w.idleWorkers) == maxResting {
		close(jobs)
		return
	}
	w.idleWorkers = append(w.idleWorkers, jobs)
	if w.idleTimer == nil {
		w.idleTimer = time.AfterFunc(restFor, w.endIdleWorkers)
	}
}

// endIdleWorkers ends all idle workers.
func (w *workers) endIdleWorkers() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, jobs := range w.idleWorkers {
		close(jobs)
	}
	if w.idleTimer != nil {
		w.idleTimer.Stop()
	}
	w.idleWorkers, w.idleTimer = nil, nil
}

// stop takes no more actors, and waits until those that were taken have run.
func (w *workers) stop() {
	w.mu.Lock()
	w.stopped = true
	w.resume()
	w.mu.Unlock()
	w.endIdleWorkers()
	w.all.Wait()
}
