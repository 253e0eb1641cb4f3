// Package spool keeps bytes in temporary files for slow clients: data that they have yet to read, and the beginnings of messages that they
// are still sending (docs/design/memory.md).
//
// [Spool.Put] appends bytes to a file that all connections share, and returns an [Extent], which its owner reads and frees. A file is
// closed, and so deleted, when its last extent is freed. Nothing is synced, and nothing outlasts the process.
//
// A piece is PieceSize bytes. An extent has a checksum for each of its pieces, so altered data are never returned. A file counts the
// extents in each of its own pieces, so that the disk space of unused pieces can be given back early.
package spool
