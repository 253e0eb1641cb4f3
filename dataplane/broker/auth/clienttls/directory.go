package clienttls

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"warren/dataplane/base/watchdog"
)

// directory caches the parsed contents of a directory's files, which are certificates or revocation lists. It reads the files again when
// they change.
type directory[T any] struct {
	path  string
	parse func(content []byte) ([]T, error)
	keep  onFault
	log   *slog.Logger

	mu          sync.Mutex
	lastChecked time.Time
	seen        map[string]stamp // the version of each file at the last reload; nil while the directory cannot be listed
	byFile      map[string][]T
	items       []T
	faults      map[string]fault // by file; it is replaced, never changed
}

// fault is why a file cannot be used.
type fault struct {
	err error
	// oldContentsKept is set if the file was readable earlier, and its earlier contents stay in effect.
	oldContentsKept bool
}

// onFault says what happens to the contents of a file or directory that can no longer be read. The safe choice is to drop trusted
// certificates, which admit clients, and to keep revocation lists, which refuse them.
type onFault bool

const (
	dropLast onFault = false
	keepLast onFault = true
)

func openDirectory[T any](path string, parse func([]byte) ([]T, error), keep onFault, log *slog.Logger) (*directory[T], error) {
	d := &directory[T]{path: path, parse: parse, keep: keep, log: log, lastChecked: time.Now()}
	return d, d.reload(atStart)
}

// current returns the items of all files. It checks the directory for changes at most once per recheckInterval.
func (d *directory[T]) current() []T {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.lastChecked) >= recheckInterval {
		d.lastChecked = time.Now()
		if err := d.reload(inService); err != nil && d.seen != nil {
			d.log.Error("cannot read a directory of certificates or revocation lists", "error", err)
			d.seen = nil
			if d.keep == dropLast {
				d.items = nil
			}
		}
	}
	return d.items
}

// currentFaults returns the unusable files that the last reload found.
func (d *directory[T]) currentFaults() map[string]fault {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.faults
}

// reload parses all files again if any has changed, and records those that cannot be used. It fails only if the directory cannot be listed.
// from sets the timeout for a file system that hangs: atStart has none, and inService a short one.
func (d *directory[T]) reload(from timedReader) error {
	entries, err := from.readDir(d.path)
	if err != nil {
		return fmt.Errorf("list the directory: %w", err)
	}
	seen := map[string]stamp{}
	for _, e := range entries {
		name := filepath.Join(d.path, e.Name())
		if info, err := from.stat(name); err == nil && info.Mode().IsRegular() { // Stat follows the links of c_rehash and Kubernetes
			seen[name] = from.stampOf(name)
		} else if err != nil { // a link that leads nowhere is reported below
			seen[name] = stamp{}
		} else if info.IsDir() && d.keep == keepLast && !strings.HasPrefix(e.Name(), ".") { // Kubernetes has ..data
			seen[name] = stamp{} // a subdirectory is reported too, because lists in it would be ignored
		}
	}
	if d.seen != nil && maps.Equal(seen, d.seen) {
		return nil
	}
	last, lastFaults := d.byFile, d.faults
	d.faults = map[string]fault{}
	d.seen, d.byFile, d.items = seen, map[string][]T{}, nil
	for name := range seen {
		var items []T
		content, err := from.readFile(name)
		if errors.Is(err, watchdog.ErrNoAnswer) { // force a retry: the file may be good, and may not change again
			seen[name] = stamp{}
		}
		if err == nil {
			items, err = d.parse(content)
		}
		d.byFile[name] = items
		if err != nil && d.keep == keepLast {
			d.log.Error("cannot use a file of revocation lists; what it last held stays in effect", "file", name, "error", err)
			was, faulty := lastFaults[name]
			d.faults[name] = fault{err: err, oldContentsKept: len(last[name]) > 0 && (!faulty || was.oldContentsKept)}
			if len(last[name]) > 0 {
				d.byFile[name] = last[name]
				items = slices.Concat(items, last[name])
			}
		} else if err != nil {
			d.log.Warn("file left out", "file", name, "error", err)
			d.faults[name] = fault{err: err}
		}
		d.items = append(d.items, items...)
	}
	return nil
}
