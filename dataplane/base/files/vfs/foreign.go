package vfs

import "strings"

// IsForeign reports whether a name in a directory of messages or metadata is one that a file system or a storage appliance adds, such as
// lost+found, Synology's @eaDir and #recycle, NetApp's .snapshot or $RECYCLE.BIN. Such an entry is no data, and is often closed to the node.
func IsForeign(name string) bool {
	return name == "lost+found" || name == "System Volume Information" || strings.IndexAny(name, ".@#$") == 0
}
