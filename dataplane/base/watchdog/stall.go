// Package watchdog bounds the wait for calls that nothing can interrupt, such as those to a file system that hangs or to a
// pipe that nobody reads.
package watchdog

import (
	"errors"
	"sync"
	"time"
)

// ErrNoAnswer is the error of a call that was given up, or not begun.
var ErrNoAnswer = errors.New("it does not answer")

// Guard remembers the places at which a call is stuck, so that no further ones pile up there. The zero value is ready
// for use by any goroutine.
type Guard struct {
	mu    sync.Mutex
	stuck map[string]int // by place: the calls that were given up, and have not returned
}

// Stuck says whether a call at a place was given up, and has not returned yet.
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

// Get returns the result of call, or ErrNoAnswer after limit. It fails at once while the place is stuck. A call that is
// given up goes on alone, since nothing can end it.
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
	for range 2 { // a pause of the whole process uses up one half only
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
