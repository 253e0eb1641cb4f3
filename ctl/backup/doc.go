// Package backup makes backups of a running cluster and restores them (docs/design/backup.md). It runs in the operator's tool, and asks
// the nodes through package admin.
//
//	cluster.go      connections to the nodes, over failures
//	create.go       a backup from its first pass to its manifest; cut.go: the moment that it shows
//	copy.go         the blocks of one queue; reuse.go: those that the directory has already
//	restore.go      a restore from its checks to its end; fill.go: the messages of one queue
//	definitions.go  which definitions are backed up and restored
//
// Package archive is the directory of backups; package cold makes a backup from data directories.
package backup
