package clienttls

import (
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// directory holds what the files of a directory say, and reads them again when they change.
type directory[T any] struct {
	path  string
	parse func(content []byte) ([]T, error)
	log   *slog.Logger

	mu     sync.Mutex
	looked time.Time
	seen   map[string]stamp
	items  []T
}

func openDirectory[T any](path string, parse func([]byte) ([]T, error), log *slog.Logger) (*directory[T], error) {
	d := &directory[T]{path: path, parse: parse, log: log, looked: time.Now()}
	return d, d.reload()
}

// current looks at the directory at most once in lookInterval. While the directory cannot be read, it holds nothing.
func (d *directory[T]) current() []T {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.looked) >= lookInterval {
		d.looked = time.Now()
		if err := d.reload(); err != nil && d.seen != nil {
			d.log.Error("cannot read a directory of certificates or revocation lists", "error", err)
			d.seen, d.items = nil, nil
		}
	}
	return d.items
}

func (d *directory[T]) reload() error {
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return fmt.Errorf("list the directory: %w", err)
	}
	seen := map[string]stamp{}
	for _, e := range entries {
		name := filepath.Join(d.path, e.Name())
		if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() { // Stat follows the links of c_rehash and Kubernetes
			seen[name] = stamp{info.ModTime(), info.Size()}
		}
	}
	if d.seen != nil && maps.Equal(seen, d.seen) {
		return nil
	}
	d.seen, d.items = seen, nil
	for name := range seen {
		var items []T
		content, err := os.ReadFile(name)
		if err == nil {
			items, err = d.parse(content)
		}
		if err != nil {
			d.log.Warn("file left out", "file", name, "error", err)
		}
		d.items = append(d.items, items...)
	}
	return nil
}
