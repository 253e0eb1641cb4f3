// Package bigcopy copies bytes that may be as many as those of the largest message.
//
// Go cannot interrupt copy or append. When the garbage collector stops all goroutines meanwhile, the whole process stands until the copy has
// ended, heartbeats included. For 512 MiB of fresh memory on a busy machine that is long enough to be declared down.
package bigcopy
