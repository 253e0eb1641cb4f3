package datadir

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

// ReadIdentity reads whose a data directory is, without opening or changing it.
func ReadIdentity(path string) (id Identity, _ error) {
	b, err := os.ReadFile(filepath.Join(path, "node"))
	if err == nil {
		err = json.Unmarshal(b, &id)
	}
	if err != nil {
		return id, fmt.Errorf("read the node's identity: %w", err)
	}
	if id.Format > format {
		return id, fmt.Errorf("it has format %d, written by a newer Warren; this one knows up to %d", id.Format, format)
	}
	return id, nil
}

// BelongsTo refuses the data directory at path to a node of another name.
func (id Identity) BelongsTo(name, path string) error {
	if id.Node != name {
		return fmt.Errorf("data directory %s belongs to node %s, not to %s: a node cannot be renamed", path, id.Node, name)
	}
	return nil
}

// CheckMessages refuses a message store that was set back to before the node's last start; begun is what store.LastBegun says of it.
// Its copies would pass for whole ones, and a master would take the later messages from its mirrors, too.
func (id Identity) CheckMessages(begun uint64, path string) error {
	if begun == 0 || begun >= id.Messages {
		return nil
	}
	return fmt.Errorf("%s is older than the rest of the data directory (it is of incarnation %d, the node has run as %d): restored from a "+
		"snapshot? Put the newer one back. If that is gone, save the messages with 'warren backup create BACKUP_DIR --from-data DATA_DIR' "+
		"and move this directory away: the node gets what the others have", filepath.Join(path, "queues"), begun, id.Messages)
}
