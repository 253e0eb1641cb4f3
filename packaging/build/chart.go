package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
)

// chartVersion is the version that the chart and the manifests have among the sources.
func (r release) chartVersion() ([]byte, error) {
	file := filepath.Join(r.root, "packaging", "helm", "warren", "Chart.yaml")
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	found := regexp.MustCompile(`(?m)^appVersion: (\S+)$`).FindSubmatch(text)
	if found == nil {
		return nil, fmt.Errorf("%s has no appVersion", file)
	}
	return found[1], nil
}

// kubernetes makes the Helm chart's archive and the plain manifests, with the version of the release.
func (r release) kubernetes(work string) error {
	sourceVersion, err := r.chartVersion()
	if err != nil {
		return err
	}
	versioned := func(from, to string) error {
		text, err := os.ReadFile(from)
		if err != nil {
			return err
		}
		text = bytes.ReplaceAll(text, sourceVersion, []byte(r.version))
		return errors.Join(os.MkdirAll(filepath.Dir(to), 0o755), os.WriteFile(to, text, 0o644))
	}
	top := filepath.Join(r.root, "packaging", "helm")
	items := []item{{path: "warren/LICENSE", source: filepath.Join(r.root, "LICENSE"), mode: 0o644}}
	err = filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		name, err := filepath.Rel(top, path)
		if err != nil {
			return err
		}
		file := filepath.Join(work, "chart", name)
		items = append(items, item{path: filepath.ToSlash(name), source: file, mode: 0o644})
		return versioned(path, file)
	})
	if err != nil {
		return err
	}
	err = create(r.name("chart.tgz"), func(w io.Writer) error {
		z := gzip.NewWriter(w)
		return errors.Join(writeTar(z, items, r.time), z.Close())
	})
	if err != nil {
		return err
	}
	return versioned(filepath.Join(r.root, "packaging", "kubernetes", "warren.yaml"), r.name("kubernetes.yaml"))
}
