// Package backingqueue defines the interface through which a node stores its copy of each queue.
//
// Start with Store and Queue in contract.go. A Store belongs to a node and holds a Queue per queue the node has a copy
// of. A change to a Queue is made at once in memory and is durable once the queue's watermark (Queue.Durable) has reached
// the change's LSN; nothing waits for the disk but Get, Close and opening the store.
//
// Package store is the implementation on disk, and package memstore is the model for tests.
//
// A message's position is its sequence number (seq) in its queue. A queue holds a position while it has the message there, and a position
// is lost if the disk has destroyed its message.
//
// The owner of a Queue is the queue's master or mirror on this node (package mirror). A transient message or queue does not survive a
// restart. To set messages aside is to quarantine them, so that an operator can publish them again.
package backingqueue
