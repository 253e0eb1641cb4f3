// Package snapshot reads the messages of a queue's copy for a backup, while the queue goes on (docs/design/backup.md).
//
// A [Survey] says which positions a copy holds. [Collect] reads messages as a [Block], the unit that crosses the network and is stored
// in a backup. A [Tap] stands between a copy and its store, and keeps what is removed while a backup takes its cut. [Sessions] hold that
// for the backups and restores that use a node. The requests of the tools are in requests.go.
package snapshot
