package bridge

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
)

// Whatever a URI names as a file, the node neither reads much of it nor waits for it.
func TestFilesOfAURIAreBounded(t *testing.T) {
	dir := t.TempDir()
	large, fifo := filepath.Join(dir, "large"), filepath.Join(dir, "fifo")
	must.Succeed(t, os.WriteFile(large, nil, 0o600))
	must.Succeed(t, os.Truncate(large, 2<<30))
	must.Succeed(t, syscall.Mkfifo(fifo, 0o600))
	for file, want := range map[string]string{large: "larger than 4 MiB", fifo: "not a regular file", dir: "not a regular file"} {
		for _, o := range []parameter.Options{{CACertFile: file}, {CertFile: file, KeyFile: file}} {
			_, err := TLSConfig(o)
			bt.Says(t, err, want)
		}
	}
}
