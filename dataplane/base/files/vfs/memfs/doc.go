// Package memfs is a [vfs.FS] in memory, for tests. At Crash it loses the data that were not synced, and may leave torn writes behind.
// A test can also make it fail writes and syncs, flip bits, and run out of space.
package memfs
