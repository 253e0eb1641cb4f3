//go:build !linux

package archive

import "os"

// writeBack does nothing on this system. On Linux it paces the writes of a backup's data file, so that they do not pile up in memory.
func writeBack(*os.File, int64, int64) error { return nil }
