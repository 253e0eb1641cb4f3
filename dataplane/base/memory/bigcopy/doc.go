// Package bigcopy copies very large byte slices, such as message bodies, in interruptible steps.
//
// Go cannot interrupt copy or append. If the garbage collector stops all goroutines meanwhile, the whole process stalls until the copy has
// ended, heartbeats included. Copying 512 MiB into fresh memory on a busy machine takes long enough for the node to be declared down.
package bigcopy
