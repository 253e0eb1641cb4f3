//go:build !linux

package archive

import "os"

func writeBack(*os.File, int64, int64) error { return nil }
