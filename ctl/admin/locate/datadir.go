package locate

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/google/renameio/v2"
)

// entryName is the file in a node's data directory that holds a copy of its Entry. The registry disappears when its user logs out, and the
// data directory does not.
const entryName = "entry.json"

// StoreEntry writes e into the node's data directory, where it stays after the node's end. The caller must have that directory open, and
// must listen at the entry's address.
func StoreEntry(e Entry) error {
	content, err := json.MarshalIndent(e, "", "  ")
	if err == nil {
		err = renameio.WriteFile(filepath.Join(e.DataDir, entryName), append(content, '\n'), 0o600,
			renameio.WithTempDir(e.DataDir), renameio.WithStaticPermissions(0o600))
	}
	if err != nil {
		return fmt.Errorf("store the node's address in its data directory: %w", err)
	}
	return nil
}

// StoredEntry returns the entry that the node has last stored in dataDir. Its process may have ended. An entry decides where a tool
// presents which cookie, so ok is false unless only the calling user can have written the file.
func StoredEntry(dataDir, node string) (e Entry, ok bool) {
	// With O_NONBLOCK, a named pipe in the file's place cannot make the caller wait.
	f, err := os.OpenFile(filepath.Join(dataDir, entryName), os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return Entry{}, false
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() || ownerOf(info) != os.Getuid() || info.Mode().Perm()&0o022 != 0 {
		return Entry{}, false
	}
	if err := json.NewDecoder(io.LimitReader(f, maxEntry)).Decode(&e); err != nil || e.Node != node {
		return Entry{}, false
	}
	return e, true
}
