// Package backup makes backups of a running cluster, restores them, and rehearses that (docs/design/backup.md). It runs
// in the operator's tool, and asks the nodes through package admin.
//
// Package archive is the directory of backups, and package catalog their metadata. Package cold makes a backup from
// data directories, and package scratch runs the temporary node of a rehearsal. Package analysis is the nodes' part
// of a restore's plan.
package backup
