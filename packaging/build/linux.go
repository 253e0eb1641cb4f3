package main

import (
	"cmp"
	"io"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	"github.com/goreleaser/nfpm/v2/rpm"
)

// noMaintainer fills the field that Debian requires. Left empty, it would get an invented address from the library.
const noMaintainer = "not named by the packager"

// linuxPackages makes the packages for Debian and Red Hat.
func (r release) linuxPackages(p platform, binary string, docs []item, legal licences) error {
	for _, format := range []struct {
		name     string
		packager nfpm.Packager
		depends  []string
		own      []item
	}{
		{"deb", deb.Default, []string{"passwd", "init-system-helpers"}, []item{legal.copyright}},
		{"rpm", rpm.DefaultRPM, []string{"shadow-utils", "coreutils", "systemd"}, ownDirectories(docs)},
	} {
		// Packages sort by version, and a build after a release comes after it.
		version, after, _ := strings.Cut(r.version, "-")
		info := nfpm.WithDefaults(&nfpm.Info{
			Name: "warren", Arch: p.arch, Platform: "linux", Version: version, VersionMetadata: strings.ReplaceAll(after, "-", "."), Release: "1",
			Section: "net", Priority: "optional", MTime: r.time,
			Maintainer: cmp.Or(r.maintainer, noMaintainer), License: legal.expression(),
			Description: "Message broker for RabbitMQ's classic mirrored queues\n" +
				"Warren replaces RabbitMQ where queues are mirrored by policies, which RabbitMQ 4 no longer does.\n" +
				"AMQP 0-9-1 clients, rabbitmqctl scripts and rabbitmq.conf keep working.",
			Overridables: nfpm.Overridables{
				Depends: format.depends, Conflicts: []string{"rabbitmq-server"}, Contents: r.contents(binary, slices.Concat(docs, format.own)),
				Scripts: nfpm.Scripts{PostInstall: r.script("postinstall"), PreRemove: r.script("preremove"), PostRemove: r.script("postremove")},
				RPM:     nfpm.RPM{BuildHost: "localhost", Summary: "Message broker for RabbitMQ's classic mirrored queues", Compression: "gzip"},
				Deb:     nfpm.Deb{Compression: "gzip"},
			},
		})
		if err := nfpm.PrepareForPackager(info, format.name); err != nil {
			return err
		}
		write := func(w io.Writer) error { return format.packager.Package(info, w) }
		if err := create(filepath.Join(r.out, format.packager.ConventionalFileName(info)), write); err != nil {
			return err
		}
	}
	return nil
}

// ownDirectories are the directories of the documents that only Warren uses. rpm removes a directory only if the
// package lists it.
func ownDirectories(docs []item) (dirs []item) {
	for _, d := range docs {
		for dir := path.Dir(d.path); strings.Contains(dir+"/", "/warren/"); dir = path.Dir(dir) {
			if own := (item{path: dir, mode: 0o755}); !slices.Contains(dirs, own) {
				dirs = append(dirs, own)
			}
		}
	}
	return dirs
}

func (r release) script(name string) string {
	return filepath.Join(r.root, "packaging", "scripts", name+".sh")
}

// contents are the files of a package. The tools are where RabbitMQ's packages have them.
func (r release) contents(binary string, docs []item) (all files.Contents) {
	items := []item{
		{path: "usr/bin/warren", source: binary, mode: 0o755},
		r.unit("usr/", "warren.service"), r.unit("usr/", "warren-standby.service"),
		{path: "etc/warren", mode: 0o755},
	}
	for _, t := range tools() {
		items = append(items, item{path: "usr/sbin/" + t, link: "../bin/warren"})
	}
	items = append(items, item{path: path.Dir(fixtureDir), mode: 0o755}, item{path: fixtureDir, mode: 0o755})
	items = append(items, fixtureLinks("bin/warren")...)
	for _, d := range docs {
		d.path = "usr/" + d.path
		items = append(items, d)
	}
	for _, i := range items {
		c := &files.Content{Source: i.source, Destination: "/" + i.path, FileInfo: &files.ContentFileInfo{Owner: "root", Group: "root", Mode: i.mode, MTime: r.time}}
		switch {
		case i.link != "":
			c.Source, c.Type = i.link, files.TypeSymlink
		case i.source == "":
			c.Type = files.TypeDir
		}
		all = append(all, c)
	}
	return all
}
