package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// module writes a module's files, and reads the terms of its package "used/inner".
func module(t *testing.T, files map[string]string) (library, error) {
	t.Helper()
	root := t.TempDir()
	files["used/inner/a.go"] = "package inner"
	for name, text := range files {
		file := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	l := library{path: "example"}
	err := l.read(root, []string{filepath.Join(root, "used", "inner")})
	return l, err
}

const (
	mozilla = "This Source Code Form is subject to the terms of the Mozilla Public License, v. 2.0. If a copy of the MPL " +
		"was not distributed with this file, You can obtain one at http://mozilla.org/MPL/2.0/."
	gnu = "This program is free software: you can redistribute it and/or modify it under the terms of the GNU General " +
		"Public License as published by the Free Software Foundation, either version 3 of the License, or (at your " +
		"option) any later version."
)

func TestLicencesOfTheLinkedPackages(t *testing.T) {
	apache, err := os.ReadFile("../../LICENSE")
	if err != nil {
		t.Fatal(err)
	}
	l, err := module(t, map[string]string{
		"LICENSE": string(apache), "NOTICE": "a notice", "used/COPYING.txt": mozilla, "used/license.go": "package used",
		"unused/LICENSE": gnu,
	})
	if want := []string{"Apache-2.0", "MPL-2.0"}; err != nil || !slices.Equal(l.licences, want) {
		t.Fatalf("the licences are %v, want %v (%v)", l.licences, want, err)
	}
	for _, part := range []string{string(apache), "a notice", mozilla} {
		if !strings.Contains(string(notices([]library{l})), part) {
			t.Errorf("the notices lack %.40q", part)
		}
	}
}

func TestLicencesThatStopARelease(t *testing.T) {
	for want, files := range map[string]map[string]string{
		"has no licence file": {"NOTICE": "a notice"},
		"is no known licence": {"LICENSE": "All rights reserved."},
		"is not accepted":     {"LICENSE": mozilla, "used/inner/LICENSE": gnu},
	} {
		if _, err := module(t, files); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
