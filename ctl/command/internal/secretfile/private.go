// Package secretfile writes files with secrets, which nobody but their owner may read.
package secretfile

import (
	"errors"
	"fmt"
	"os"
)

// WriteFile writes b to a file with mode 0600, even if the file exists with another mode. A path that is not a regular file, such as a
// terminal, keeps its mode.
func WriteFile(path string, b []byte) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	regular := err == nil && info.Mode().IsRegular()
	if regular {
		err = f.Chmod(0o600) // before the secret is written
	}
	if err == nil {
		_, err = f.Write(b)
	}
	if err == nil && regular {
		err = f.Sync() // exported definitions are a backup
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
