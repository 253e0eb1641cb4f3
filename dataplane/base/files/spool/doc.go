// Package spool keeps bytes in temporary files for slow clients: what they have yet to read, and the beginnings of what
// they are still sending (docs/design/memory.md).
//
// [Spool.Put] appends bytes to a file that all connections share, and returns an [Extent], which its owner reads and frees. A
// file is closed, and so deleted, with its last extent. Nothing is synced, or outlasts the process.
//
// A piece is PieceSize bytes. An extent has a checksum for each of its pieces, so altered data are never returned. A file
// counts the extents in each of its own pieces, so that the disk space of unused pieces can be given back early.
package spool
