// Package export turns the replicated metadata into definitions, for export_definitions and for backups. The commands that list users,
// policies and other objects describe them with the same functions.
package export
