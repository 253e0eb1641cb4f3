package detector

import (
	"context"
	"fmt"
)

// Applied tells the detector that Apply or SetNodes has been given all changes of nodes up to the entry at index. It wakes WaitApplied.
func (d *Detector) Applied(index uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.appliedChanged)
	d.applied, d.appliedChanged = index, make(chan struct{})
}

// WaitApplied waits until Applied was called with index or a later one. One entry that declares a node down may change thousands of queues,
// and the node hands those changes to the detector before it has handed them to all queues. A failover needs only the detector to know of
// the entry, so that the answer about outstanding leases is right. It waits here instead of waiting for all queues.
func (d *Detector) WaitApplied(ctx context.Context, index uint64) error {
	for {
		d.mu.RLock()
		applied, appliedChanged := d.applied, d.appliedChanged
		d.mu.RUnlock()
		if applied >= index {
			return nil
		}
		select {
		case <-appliedChanged:
		case <-ctx.Done():
			return fmt.Errorf("wait for metadata entry %d (at %d): %w", index, applied, ctx.Err())
		}
	}
}
