//go:build ci

package store

import (
	"testing"
	"testing/synctest"
)

// The process or the machine ends at each operation in turn. No later start finds damage or misses what was durable.
func TestEndAtEveryPointOfLanes(t *testing.T) {
	for kind := range 4 {
		for at, ended := int64(0), true; ended && !t.Failed(); at++ {
			synctest.Test(t, func(t *testing.T) { ended = endDuringLanes(t, at, 1+kind%2, kind < 2) })
		}
	}
}
