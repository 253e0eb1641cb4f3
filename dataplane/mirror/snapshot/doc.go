// Package snapshot reads the messages of a queue's copy for a backup, while the queue goes on (docs/design/backup.md).
//
// A [Survey] says which positions (sequence numbers of messages) a copy holds. [Collect] reads messages as a [Block], the unit that crosses
// the network and is stored in a backup. A [Tap] stands between a copy and its store, and keeps removed messages while a backup takes its
// cut, its consistent snapshot of all queues. [Sessions] hold those messages for the backups and restores that use a node. The requests of
// the backup tools are in requests.go.
package snapshot
