package textfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Find returns the files in dir that match a pattern, in the order of their names. dir is taken literally and may be empty. The pattern has
// the syntax of filepath.Match, and may be a plain name. A pattern that ends in a bare * leaves directories out.
//
// Every search for a user's optional files goes through Find, because only "does not exist" means that a file is absent. Any other error,
// such as a directory that may not be listed or a link that leads nowhere, is returned with the path. filepath.Glob hides those errors, so
// a node would start without its settings.
func Find(dir, pattern string) ([]string, error) {
	if pattern == "" {
		return nil, nil
	}
	if filepath.IsAbs(pattern) {
		dir = string(filepath.Separator)
	}
	return find(dir, strings.FieldsFunc(pattern, func(r rune) bool { return r == filepath.Separator }))
}

// HasWildcards reports whether a pattern can match more than one name.
func HasWildcards(pattern string) bool { return strings.ContainsAny(pattern, "*?[") }

// find returns the paths below dir whose elements match the patterns.
func find(dir string, patterns []string) (found []string, err error) {
	if len(patterns) == 0 {
		return []string{dir}, nil
	}
	pattern, rest := patterns[0], patterns[1:]
	names, err := matchingNames(dir, pattern)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		path := filepath.Join(dir, name)
		about, err := statIfPresent(path)
		if err != nil {
			return nil, err
		}
		if about == nil {
			continue
		}
		fileOnTheWay := len(rest) > 0 && HasWildcards(pattern) && !about.IsDir()
		subdirectory := len(rest) == 0 && pattern == "*" && about.IsDir()
		if fileOnTheWay || subdirectory {
			continue
		}
		below, err := find(path, rest)
		if err != nil {
			return nil, err
		}
		found = append(found, below...)
	}
	return found, nil
}

// matchingNames returns the sorted names in dir that match one element of a pattern. A plain name needs no permission to list dir.
func matchingNames(dir, pattern string) (names []string, err error) {
	if !HasWildcards(pattern) {
		return []string{pattern}, nil
	}
	if _, err := filepath.Match(pattern, ""); err != nil {
		return nil, fmt.Errorf("%s: %w", pattern, err)
	}
	entries, err := os.ReadDir(filepath.Clean(dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, entry := range entries {
		if matches, _ := filepath.Match(pattern, entry.Name()); matches { // the pattern is well-formed
			names = append(names, entry.Name())
		}
	}
	return names, nil
}

// statIfPresent is os.Stat, but returns nil without an error if nothing has that name.
func statIfPresent(path string) (fs.FileInfo, error) {
	about, err := os.Stat(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return about, err
	}
	if target, err := os.Readlink(path); err == nil {
		return nil, fmt.Errorf("%s is a link to %s, which does not exist", path, target)
	}
	return nil, nil
}

// ReadOptional is Read for a file that need not exist. Like Find, it takes no other error for the file's absence.
func ReadOptional(name string) (content []byte, exists bool, err error) {
	if name == "" {
		return nil, false, nil
	}
	for path := name; ; path = filepath.Dir(path) { // a link that leads nowhere may also be one of the directories
		about, err := statIfPresent(path)
		switch {
		case err != nil:
			return nil, false, err
		case about != nil && path == name:
			content, err = Read(name)
			return content, err == nil, err
		case about != nil || path == filepath.Dir(path):
			return nil, false, nil
		}
	}
}
