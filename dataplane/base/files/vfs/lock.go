package vfs

import "sync"

// DiskLock is a mutex for those who wait for the disk while they hold it. Others wait on a channel: simulated time (testing/synctest) stands
// still while somebody waits for a sync.Mutex, so the disk would never answer. The zero value is unlocked.
type DiskLock struct {
	once sync.Once
	held chan struct{}
}

// Lock implements sync.Locker.
func (l *DiskLock) Lock() {
	l.once.Do(func() { l.held = make(chan struct{}, 1) })
	l.held <- struct{}{}
}

// Unlock implements sync.Locker.
func (l *DiskLock) Unlock() { <-l.held }
