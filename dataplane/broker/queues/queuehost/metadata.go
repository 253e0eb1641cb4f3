package queuehost

import "warren/metadata/state"

// This file has the questions that a host asks of the metadata.

// queue returns a queue's newest record in the metadata.
func (h *Host) queue(id uint64) (q *state.Queue, ok bool) {
	h.cfg.Metadata.View(func(s *state.State) { q, ok = s.QueueByID(id) })
	return q, ok
}

// featureEnabled reports whether a feature flag is enabled.
func (h *Host) featureEnabled(name string) (enabled bool) {
	h.cfg.Metadata.View(func(s *state.State) { enabled = s.FeatureEnabled(name) })
	return enabled
}
