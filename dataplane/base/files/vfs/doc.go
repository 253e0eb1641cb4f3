// Package vfs is the interface to the file system that the message store uses, so that tests can simulate crashes and failing disks.
//
// FS and File are the interfaces; OS is the real file system; Watched knows when one does not answer; Mem lives in memory, loses at Crash what was not synced
// (leaving torn tails behind), and fails writes and syncs, flips bits and runs full when a test says so.
package vfs
