package datadir

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

// ReadIdentity reads the identity of a data directory, without locking or changing the directory.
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

// BelongsTo returns an error unless the data directory at path belongs to the node called name.
func (id Identity) BelongsTo(name, path string) error {
	if id.Node != name {
		return fmt.Errorf("data directory %s belongs to node %s, not to %s: a node cannot be renamed", path, id.Node, name)
	}
	return nil
}
