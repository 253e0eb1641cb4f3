// Package snapshot reads the messages of a queue's copy for a backup, while the queue goes on (docs/design/backup.md).
//
// A [Survey] says which positions a copy holds. [Collect] reads messages as a [Block], the unit that crosses the network and is stored in a
// backup. The requests of the backup tools are in requests.go.
//
// A backup takes a cut, a consistent snapshot of all queues. Reading the queues one after the other would miss a message that moves, for
// example as a dead letter, from a queue that is not read yet to one that is. So the backup first watches every queue, then marks the
// position at which each ends, and only then reads. A [Tap] stands between a copy and its store, and keeps the messages that are removed
// from a watched queue until the backup has read them. [Sessions] hold those messages for the backups and restores that use a node. A
// copy's owner is the goroutine of its queue.
package snapshot
