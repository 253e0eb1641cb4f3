package watchdog

import (
	"context"
	"time"
)

// Await returns the result of call, which is to return soon after ctx ends. From the end of ctx on, Await asks stuck every second, with the
// time that has passed. If stuck returns an error, Await returns that error, and call keeps running in the background.
func Await(ctx context.Context, stuck func(waited time.Duration) error, call func() error) error {
	ended := make(chan error, 1)
	go func() { ended <- call() }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	for began := time.Now(); ; {
		select {
		case err := <-ended:
			return err
		case <-time.After(time.Second):
		}
		if err := stuck(time.Since(began)); err != nil {
			return err
		}
	}
}
