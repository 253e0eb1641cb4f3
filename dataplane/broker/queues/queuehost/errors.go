package queuehost

import (
	"errors"

	"warren/metadata/state"
)

var (
	errNotMaster = errors.New("not the queue's acting master")
	errNoCopy    = errors.New("this node has no copy of the queue")
	errFailed    = errors.New("this node's copy of the queue has failed")
)

// unlessStale returns nil if err is the refusal of a command that a newer record has overtaken, and otherwise err.
func unlessStale(err error) error {
	if errors.Is(err, state.ErrStale) || errors.Is(err, state.ErrNotFound) {
		return nil
	}
	return err
}
