// Package vfs is the interface to the file system that the message store uses, so that tests can simulate crashes and failing disks.
//
// FS and File are the interfaces, and OS is the real file system. WatchedFS notices a file system that does not answer. Package memfs has
// the file system in memory that tests use.
package vfs
