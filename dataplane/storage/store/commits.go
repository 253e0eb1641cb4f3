package store

import "time"

// Commits returns how many batches the journal has made durable since the store was opened, their total size, and the total time that this
// took.
func (s *Store) Commits() (batches, bytes uint64, took time.Duration) { return s.j.Commits() }
