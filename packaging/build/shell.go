package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// The image's shells are Debian's static builds of BusyBox and Bash. APT fetches them and checks their signatures, with
// lists of its own, so it needs no root and serves any architecture. Their licences ask that the sources go along.

const (
	debianRelease = "bookworm"
	debianKeys    = "/usr/share/keyrings/debian-archive-keyring.gpg"
)

// applets are the names under which the image has BusyBox.
const applets = `[ ash awk base64 basename cat chgrp chmod chown clear cmp cp cut date dd df diff dirname dos2unix du echo egrep env
	expr false fgrep find free grep groups gunzip gzip head hostname id ip kill killall less ln ls md5sum mkdir mkfifo mktemp more mv nc
	netstat nproc nslookup od pidof ping printf ps pwd readlink realpath rm rmdir sed seq setsid sh sha1sum sha256sum sha512sum sleep
	sort start-stop-daemon stat su sync tail tar tee test timeout top touch tr true uname uniq unzip vi watch wc wget which whoami xargs
	xxd yes zcat`

// shellLicences has the licence of each source package that may be in the shells.
func shellLicences() map[string]string {
	return map[string]string{"busybox": "GPL-2.0-only", "bash": "GPL-3.0-or-later", "glibc": "LGPL-2.1-or-later", "ncurses": "X11"}
}

var errNoDebian = errors.New("the images are left out, because their shell comes from Debian: build on Debian, or install apt and " +
	"debian-archive-keyring and set DEBIAN_MIRROR")

// debian is the directory with APT's lists and downloads.
type debian struct{ dir string }

// debianMirror is the one that the environment names, or the one that a machine with Debian uses itself.
func debianMirror() (string, error) {
	if named := os.Getenv("DEBIAN_MIRROR"); named != "" {
		return named, nil
	}
	if system, _ := os.ReadFile("/etc/os-release"); !strings.Contains(string(system), "\nID=debian\n") {
		return "", errNoDebian
	}
	targets, err := output("apt-get", "indextargets", "--no-release-info", "--format", "$(RELEASE) $(REPO_URI)")
	for line := range strings.Lines(string(targets)) {
		if _, mirror, ok := strings.Cut(line, "-updates "); ok { // other vendors have no such suite
			return strings.TrimSpace(mirror), nil
		}
	}
	return "", errors.Join(err, errors.New("APT's sources name no mirror with Debian's updates; set DEBIAN_MIRROR"))
}

// openDebian fetches the lists for an architecture. Error: errNoDebian.
func openDebian(arch string) (d debian, err error) {
	mirror, err := debianMirror()
	if err != nil {
		return d, err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return d, err
	}
	d.dir = filepath.Join(cache, "warren-packages", debianRelease+"-"+arch)
	sources := fmt.Appendf(nil, "deb [arch=%s signed-by=%s] %s %s main\ndeb-src [signed-by=%[2]s] %[3]s %[4]s main\n",
		arch, debianKeys, mirror, debianRelease)
	settings := fmt.Appendf(nil, `#clear APT::Update; #clear APT::Architectures;
APT::Architecture %q; APT::Architectures { %[1]q; }; Acquire::Languages "none";
Dir::State %q; Dir::Cache %[2]q; Dir::State::status "/dev/null"; Dir::Etc::SourceList %q; Dir::Etc::SourceParts "/dev/null";
`, arch, d.dir, filepath.Join(d.dir, "sources.list"))
	err = errors.Join(
		os.MkdirAll(filepath.Join(d.dir, "lists", "partial"), 0o755),
		os.WriteFile(filepath.Join(d.dir, "sources.list"), sources, 0o644),
		os.WriteFile(filepath.Join(d.dir, "apt.conf"), settings, 0o644),
	)
	if err == nil {
		_, err = d.apt(d.dir, "update")
	}
	return d, err
}

func (d debian) apt(in string, args ...string) ([]byte, error) {
	cmd := exec.Command("apt-get", append([]string{"-qq", "--config-file", filepath.Join(d.dir, "apt.conf")}, args...)...)
	cmd.Dir = in
	return outputOf(cmd)
}

// fetch runs a command of apt-get that downloads files into a new directory, and returns them.
func (d debian) fetch(dir string, args ...string) ([]string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	if _, err := d.apt(dir, args...); err != nil {
		return nil, err
	}
	return filepath.Glob(filepath.Join(dir, "*"))
}

// shell is what an image has from Debian.
type shell struct {
	items []item
	parts []library // source packages
}

// shell fetches the shells of a platform, and puts their sources among the results. Error: errNoDebian.
func (r release) shell(p platform, work string) (s shell, err error) {
	d, err := openDebian(p.arch)
	if err != nil {
		return s, err
	}
	// Of the last three, the image gets only the licences.
	packages, err := d.fetch(filepath.Join(work, "packages"), "download", "busybox-static", "bash-static", "libc6", "libtinfo6", "base-files")
	if err != nil {
		return s, err
	}
	root := filepath.Join(work, "debian")
	for _, file := range packages {
		if _, err = output("dpkg-deb", "--extract", file, root); err == nil && strings.Contains(filepath.Base(file), "-static_") {
			err = s.addParts(file)
		}
		if err != nil {
			return s, err
		}
	}
	s.items = []item{
		{path: "bin", link: "usr/bin"},
		{path: "usr/bin/busybox", source: filepath.Join(root, "bin/busybox"), mode: 0o755},
		{path: "usr/bin/bash", source: filepath.Join(root, "bin/bash-static"), mode: 0o755},
	}
	for name := range strings.FieldsSeq(applets) {
		s.items = append(s.items, item{path: "usr/bin/" + name, link: "busybox"})
	}
	for _, name := range []string{
		"doc/busybox-static/copyright", "doc/bash-static/copyright", "doc/libc6/copyright", "doc/libtinfo6/copyright",
		"common-licenses/GPL-2", "common-licenses/GPL-3", "common-licenses/LGPL-2.1",
	} {
		s.items = append(s.items, item{path: "usr/share/" + name, source: filepath.Join(root, "usr/share", name), mode: 0o644})
	}
	return s, r.shellSources(d, s.parts, p, work)
}

// addParts notes the source packages from which a package was built.
func (s *shell) addParts(file string) error {
	listed, err := output("dpkg-deb", "--show", "--showformat", "${source:Package} (= ${source:Version}), ${Built-Using}", file)
	if err != nil {
		return err
	}
	for part := range strings.SplitSeq(string(listed), ", ") {
		name, version, _ := strings.Cut(strings.TrimSuffix(part, ")"), " (= ")
		licence, known := shellLicences()[name]
		if !known {
			return fmt.Errorf("%s contains %q: read its licence, and add it to shellLicences", filepath.Base(file), name)
		}
		if !slices.ContainsFunc(s.parts, func(l library) bool { return l.path == name && l.version == version }) {
			s.parts = append(s.parts, library{path: name, version: version, licences: []string{licence}, ofDebian: true})
		}
	}
	return nil
}

func (r release) shellSources(d debian, parts []library, p platform, work string) error {
	args := []string{"source", "--download-only", "--only-source"}
	for _, part := range parts {
		args = append(args, part.path+"="+part.version)
	}
	files, err := d.fetch(filepath.Join(work, "sources"), args...)
	if err != nil {
		return err
	}
	var items []item
	for _, file := range files {
		items = append(items, item{path: filepath.Base(file), source: file, mode: 0o644})
	}
	return create(r.name("shell-sources-"+p.String()+".tar"), func(w io.Writer) error { return writeTar(w, items, r.time) })
}
