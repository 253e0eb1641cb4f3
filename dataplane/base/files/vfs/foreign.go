package vfs

import (
	"path/filepath"
	"strings"
)

// IsForeign reports whether a name in a directory of messages or metadata is one that a file system or a storage appliance adds, such as
// lost+found, Synology's @eaDir and #recycle, NetApp's .snapshot or $RECYCLE.BIN. Such an entry is no data, and is often closed to the node.
func IsForeign(name string) bool {
	return name == "lost+found" || name == "System Volume Information" || strings.IndexAny(name, ".@#$") == 0
}

// holdsOnlyForeign reports whether path is a directory that, like all directories below it, has no files except foreign ones.
func holdsOnlyForeign(path string) bool {
	names, err := OS{}.ReadDir(path)
	for _, name := range names {
		if !holdsOnlyForeign(filepath.Join(path, name)) {
			return false
		}
	}
	return err == nil
}
