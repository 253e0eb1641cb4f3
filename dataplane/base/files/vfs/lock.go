package vfs

import "sync"

// DiskLock is a mutex that may be held while waiting for the disk. Contenders wait on a channel, because simulated time (testing/synctest)
// stands still while a goroutine waits for a sync.Mutex, so a simulated disk would never answer. The zero value is unlocked.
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
