package shovel

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/link"
	"warren/metadata/state"
)

// OffsetStore stores the stream offsets of a node's static shovels, which are those of its configuration file. Each node runs its own static
// shovels, so the offsets are files in its data directory, and not in the metadata. A file holds a SHA-256 checksum followed by a
// state.Position in msgpack.
type OffsetStore struct {
	Files vfs.FS
	Dir   string
}

func (b *OffsetStore) file(shovel string) string {
	return path.Join(b.Dir, fmt.Sprintf("shovel-%.8x.v1", sha256.Sum256([]byte(shovel))))
}

// write replaces the file of a shovel with its position.
func (b *OffsetStore) write(shovel string, at state.Position) error {
	if at.Source == "" { // the shovel reads no stream
		return nil
	}
	at.Moved = 0 // as in RabbitMQ, a restart begins the count again
	encoded, err := link.Marshal(at)
	if err != nil {
		return err
	}
	sum := sha256.Sum256(encoded)
	return vfs.ReplaceFile(b.Files, b.file(shovel), append(sum[:], encoded...))
}

// read returns the zero position for a shovel that has none.
func (b *OffsetStore) read(shovel string) (at state.Position, err error) {
	content, err := vfs.ReadFile(b.Files, b.file(shovel))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return at, nil
	case err != nil:
		return at, err
	case len(content) < sha256.Size || sha256.Sum256(content[sha256.Size:]) != [sha256.Size]byte(content):
		return at, fmt.Errorf("%s is damaged", b.file(shovel))
	}
	err = link.Unmarshal(content[sha256.Size:], &at)
	return at, err
}

// loadOffset loads the position at which a static shovel stopped.
func (s *shovel) loadOffset() {
	if s.Offsets == nil {
		return
	}
	at, err := s.Offsets.read(s.key.Name)
	if err != nil {
		s.progress.Warn("shovel cannot read its offset", err)
		at = state.UnknownPosition(*s.Source.Queue)
	}
	s.position.change(func(p *state.Position) { *p = at })
}
