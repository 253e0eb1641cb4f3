package queuehost

import (
	"errors"

	"warren/metadata/state"
)

var errFailed = errors.New("this node's copy of the queue has failed")

// unlessStale returns nil if the metadata have refused a command because the queue has changed or was deleted meanwhile. Otherwise it
// returns err.
func unlessStale(err error) error {
	if errors.Is(err, state.ErrStale) || errors.Is(err, state.ErrNotFound) {
		return nil
	}
	return err
}
