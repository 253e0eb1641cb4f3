package main

import (
	"bytes"
	"debug/buildinfo"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/google/licensecheck"
)

const ownLicence = "Apache-2.0"

// acceptedLicences are those whose conditions a release meets by carrying their texts and saying where the sources are.
func acceptedLicences() []string {
	return []string{"Apache-2.0", "BSD-2-Clause", "BSD-3-Clause", "ISC", "MIT", "MPL-2.0"}
}

var (
	licenceFile = regexp.MustCompile(`(?i)^(licen[sc]e|copying)([-.].*)?$`)
	// noticeFile has no licence of its own, but must be passed on with one.
	noticeFile = regexp.MustCompile(`(?i)^(notice|patents)(\.txt|\.md)?$`)
)

// library is a module in the binary, Go's standard library, or a source package of the image's shell.
type library struct {
	path, version string
	licences      []string          // SPDX identifiers, sorted
	texts         map[string][]byte // by the file's path in the module
	ofDebian      bool
}

// licences are the terms of one binary.
type licences struct {
	libraries []library
	files     []item // below the directory usr
	copyright item   // the same texts in the one file that Debian expects
}

// expression names the licences of the whole binary as SPDX does.
func (l licences) expression() string {
	ids := []string{ownLicence}
	for _, lib := range l.libraries {
		ids = append(ids, lib.licences...)
	}
	slices.Sort(ids)
	return strings.Join(slices.Compact(ids), " AND ")
}

// licences collects the terms of what is in a binary, and writes their texts.
func (r release) licences(p platform, binary, work string) (licences, error) {
	libraries, err := r.libraries(p, binary)
	if err != nil {
		return licences{}, err
	}
	own := item{path: docDir + "LICENSE", source: filepath.Join(r.root, "LICENSE"), mode: 0o644}
	others := item{path: docDir + "THIRD-PARTY-NOTICES.txt", source: filepath.Join(work, p.String(), "notices"), mode: 0o644}
	both := item{path: docDir + "copyright", source: filepath.Join(work, p.String(), "copyright"), mode: 0o644}
	ownText, err := os.ReadFile(own.source)
	if err != nil {
		return licences{}, err
	}
	text := notices(libraries)
	err = errors.Join(
		os.WriteFile(others.source, text, 0o644),
		os.WriteFile(both.source, slices.Concat(ownText, []byte("\n"), text), 0o644),
	)
	return licences{libraries: libraries, files: []item{own, others}, copyright: both}, err
}

// libraries are the standard library and the modules that the binary names as its own.
func (r release) libraries(p platform, binary string) ([]library, error) {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return nil, err
	}
	const format = "{{with .Module}}{{.Path}}\t{{.Dir}}{{else}}std\t{{.Root}}{{end}}\t{{.Dir}}"
	listed, err := outputOf(r.goCommand(p, "list", "-buildvcs=false", "-deps", "-f", format, "./ctl/warren"))
	if err != nil {
		return nil, err
	}
	roots, packages := map[string]string{}, map[string][]string{}
	for line := range strings.Lines(string(listed)) {
		module, dirs, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		root, dir, _ := strings.Cut(dirs, "\t")
		roots[module] = root
		packages[module] = append(packages[module], dir)
	}
	all := []library{{path: "std", version: strings.TrimPrefix(info.GoVersion, "go")}}
	// Go's own licence covers its packages. The one exception, BoringSSL, is not linked without cgo.
	failures := []error{all[0].read(roots["std"], []string{roots["std"]})}
	for _, m := range info.Deps {
		lib := library{path: m.Path, version: m.Version}
		if m.Replace != nil {
			lib = library{path: m.Replace.Path, version: m.Replace.Version}
		}
		failures = append(failures, lib.read(roots[m.Path], packages[m.Path]))
		all = append(all, lib)
	}
	return all, errors.Join(failures...)
}

// read finds the terms of the given packages of a module. A package can have a licence of its own, in its directory or
// in one above it.
func (l *library) read(root string, packages []string) error {
	l.texts = map[string][]byte{}
	dirs := map[string]bool{}
	for _, dir := range packages {
		below, err := filepath.Rel(root, dir)
		if err != nil {
			return fmt.Errorf("%s: %w", l.path, err)
		}
		for ; !dirs[below]; below = filepath.Dir(below) {
			dirs[below] = true
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		if err := l.readDir(root, dir); err != nil {
			return fmt.Errorf("%s: %w", l.path, err)
		}
	}
	if len(l.licences) == 0 {
		return fmt.Errorf("%s has no licence file in %s, so it cannot be passed on", l.path, root)
	}
	slices.Sort(l.licences)
	l.licences = slices.Compact(l.licences)
	return nil
}

func (l *library) readDir(root, dir string) error {
	entries, err := os.ReadDir(filepath.Join(root, dir))
	if err != nil {
		return err
	}
	for _, e := range entries {
		isLicence := licenceFile.MatchString(e.Name()) && filepath.Ext(e.Name()) != ".go"
		if e.IsDir() || !isLicence && !noticeFile.MatchString(e.Name()) {
			continue
		}
		name := filepath.ToSlash(filepath.Join(dir, e.Name()))
		if l.texts[name], err = os.ReadFile(filepath.Join(root, name)); err != nil {
			return err
		}
		if !isLicence {
			continue
		}
		ids, err := identify(l.texts[name])
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		l.licences = append(l.licences, ids...)
	}
	return nil
}

// identify names the licences in a text.
func identify(text []byte) (ids []string, err error) {
	for _, match := range licensecheck.Scan(text).Match {
		if !slices.Contains(acceptedLicences(), match.ID) {
			return nil, fmt.Errorf("the licence %s is not accepted: replace the library, or read the licence and add it "+
				"to acceptedLicences", match.ID)
		}
		ids = append(ids, match.ID)
	}
	if len(ids) == 0 {
		return nil, errors.New("the text is no known licence: replace the library")
	}
	return ids, nil
}

const preface = `Warren's own code is under the Apache License 2.0. Its binary also contains the libraries below, unchanged, each
under its own licence. "go mod download PATH@VERSION" gets a library's source code; std is part of that release of Go.

The container image also contains Mozilla's list of certificate authorities, /etc/ssl/certs/ca-certificates.crt,
which is under the Mozilla Public License 2.0. Its source is the module golang.org/x/crypto/x509roots/fallback.
The image's shells are separate programs: Debian's unchanged static builds of BusyBox (GPL 2) and Bash (GPL 3), which
contain the GNU C Library (LGPL 2.1) and ncurses. The image has their terms in /usr/share/doc and /usr/share/common-licenses.
The sources that these ask for are in the release's file warren-VERSION-shell-sources-PLATFORM.tar; pass it on with the image.

`

// notices is a list of the libraries, followed by their texts.
func notices(libraries []library) []byte {
	out := bytes.NewBufferString(preface)
	for _, l := range libraries {
		fmt.Fprintf(out, "%s@%s: %s\n", l.path, l.version, strings.Join(l.licences, ", "))
	}
	rule := strings.Repeat("=", 80)
	for _, l := range libraries {
		for _, name := range slices.Sorted(maps.Keys(l.texts)) {
			fmt.Fprintf(out, "\n%s\n%s@%s, %s\n%s\n\n%s\n", rule, l.path, l.version, name, rule, l.texts[name])
		}
	}
	return out.Bytes()
}
