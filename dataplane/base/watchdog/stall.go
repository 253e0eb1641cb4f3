// Package watchdog bounds the wait for calls that nothing can interrupt, such as those to a file system that hangs or to a
// pipe that nobody reads.
package watchdog

import (
	"errors"
	"sync"
	"time"
)

// ErrNoAnswer is the error of a call that timed out, or was not started because an earlier one is still stuck.
var ErrNoAnswer = errors.New("it does not answer")

// Guard remembers where calls are stuck, so that no further calls pile up there. A place is any name that the caller chooses for the
// resource, such as a path. The zero value is ready for use from any goroutine.
type Guard struct {
	mu    sync.Mutex
	stuck map[string]int // by place, the number of calls that timed out and have not returned
}

// Stuck reports whether a call at a place has timed out and has not returned yet.
func (g *Guard) Stuck(place string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.stuck[place] > 0
}

// Do is Get for a call without a result.
func (g *Guard) Do(place string, limit time.Duration, call func() error) error {
	_, err := Get(g, place, limit, func() (struct{}, error) { return struct{}{}, call() })
	return err
}

// Get returns the result of call, or ErrNoAnswer after limit. It fails at once while the place is stuck. A call that times out keeps
// running in the background, because nothing can interrupt it.
func Get[T any](g *Guard, place string, limit time.Duration, call func() (T, error)) (T, error) {
	var result, none T
	var err error
	if g.Stuck(place) {
		return none, ErrNoAnswer
	}
	givenUp, returned := false, make(chan struct{})
	go func() {
		result, err = call()
		g.mu.Lock()
		defer g.mu.Unlock()
		close(returned)
		if givenUp {
			g.stuck[place]--
			if g.stuck[place] == 0 {
				delete(g.stuck, place)
			}
		}
	}()
	for range 2 { // in two halves, so that a pause of the whole process uses up only one
		select {
		case <-returned:
			return result, err
		case <-time.After(limit / 2):
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-returned:
		return result, err
	default:
	}
	if g.stuck == nil {
		g.stuck = map[string]int{}
	}
	givenUp = true
	g.stuck[place]++
	return none, ErrNoAnswer
}
