package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"warren/dataplane/base/files/textfile"
)

// maxIncludes is how many files the include lines of a configuration may name in all.
const maxIncludes = 256

// includePattern returns the pattern of a line "include PATTERN". ok is false for any other line.
func includePattern(text string) (pattern string, ok bool) {
	text, _, _ = strings.Cut(text, "#")
	rest, ok := strings.CutPrefix(strings.TrimSpace(text), "include")
	pattern = strings.TrimSpace(rest)
	return pattern, ok && pattern != rest && !strings.HasPrefix(pattern, "=")
}

// include returns the lines of the files that match a pattern, in the order of their names. A relative pattern is resolved against the
// including file's directory.
func (p *parser) include(at place, pattern string) (lines []line) {
	fault := func(err error) []line {
		return append(lines, line{place: at, err: fmt.Errorf("include %s: %w", clip(pattern), err)})
	}
	if p.open == nil {
		return fault(errors.New("other files cannot be read here"))
	}
	path := pattern
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(at.file), path)
	}
	files, err := p.open(path)
	if err != nil {
		return fault(err)
	}
	p.includeStack = append(p.includeStack, filepath.Clean(at.file))
	defer func() { p.includeStack = p.includeStack[:len(p.includeStack)-1] }()
	for _, f := range files {
		p.includedCount++
		switch {
		case slices.Contains(p.includeStack, filepath.Clean(f.Name)):
			return fault(fmt.Errorf("%s includes itself", f.Name))
		case p.includedCount > maxIncludes:
			return fault(fmt.Errorf("more than %d files are included", maxIncludes))
		case len(f.Content) > MaxText:
			return fault(fmt.Errorf("%s has %d bytes; the limit is %d", f.Name, len(f.Content), MaxText))
		}
		lines = append(lines, parseLines(f, p)...)
	}
	return lines
}

// OpenFiles is Sources.Open for the file system. A pattern with wildcards may match nothing; a plain name must exist.
func OpenFiles(pattern string) (files []File, err error) {
	names := []string{pattern}
	if textfile.HasWildcards(pattern) {
		if names, err = textfile.Find("", pattern); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		content, err := textfile.Read(name)
		if err != nil {
			return nil, err
		}
		files = append(files, File{name, content})
	}
	return files, nil
}
