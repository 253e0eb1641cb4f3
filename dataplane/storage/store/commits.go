package store

import "time"

// Commits says how many batches the journal has made durable since the store was opened, their bytes, and how long that took.
func (s *Store) Commits() (batches, bytes uint64, took time.Duration) { return s.j.Commits() }
