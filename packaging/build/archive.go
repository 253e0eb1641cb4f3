package main

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// archive makes a .tar.gz that works wherever it is unpacked: bin, share, and the unit for systemd.
func (r release) archive(p platform, binary string, docs []item) error {
	top := "warren-" + r.version + "-" + p.String() + "/"
	items := []item{{path: top + "bin/warren", source: binary, mode: 0o755}}
	for _, t := range tools() {
		items = append(items, item{path: top + "bin/" + t, link: "warren"})
	}
	for _, d := range docs {
		d.path = top + d.path
		items = append(items, d)
	}
	if p.os == "linux" {
		items = append(items, r.unit(top, "warren.service"), r.unit(top, "warren-standby.service"))
	}
	return create(r.name(p.String()+".tar.gz"), func(w io.Writer) error {
		z := gzip.NewWriter(w)
		return errors.Join(writeTar(z, items, r.time), z.Close())
	})
}

func (r release) unit(prefix, name string) item {
	return item{path: prefix + "lib/systemd/system/" + name, source: filepath.Join(r.root, "packaging", name), mode: 0o644}
}

// create writes a new file.
func create(name string, write func(io.Writer) error) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	if err := errors.Join(write(f), f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

// writeTar writes items by their paths, all with the same time, and as root's where they say nothing else.
func writeTar(w io.Writer, items []item, at time.Time) error {
	items = slices.Clone(items)
	slices.SortFunc(items, func(a, b item) int { return cmp.Compare(a.path, b.path) })
	t := tar.NewWriter(w)
	for _, i := range items {
		h := &tar.Header{Name: i.path, Mode: int64(i.mode.Perm()), ModTime: at, Uid: i.uid, Gid: i.uid, Format: tar.FormatPAX}
		switch {
		case i.link != "":
			h.Typeflag, h.Linkname, h.Mode = tar.TypeSymlink, i.link, 0o777
		case i.source == "":
			h.Typeflag, h.Name = tar.TypeDir, i.path+"/"
			if i.mode&os.ModeSticky != 0 {
				h.Mode |= 0o1000
			}
		default:
			info, err := os.Stat(i.source)
			if err != nil {
				return err
			}
			h.Typeflag, h.Size = tar.TypeReg, info.Size()
		}
		if err := t.WriteHeader(h); err != nil {
			return fmt.Errorf("%s: %w", i.path, err)
		}
		if h.Typeflag != tar.TypeReg {
			continue
		}
		if err := copyFile(t, i.source); err != nil {
			return err
		}
	}
	return t.Close()
}

func copyFile(w io.Writer, name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(w, f)
	return err
}
