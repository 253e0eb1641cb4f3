package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	cyclonedx "github.com/CycloneDX/cyclonedx-go"
)

// bill writes the software bill of materials: the libraries in the binaries and images of all platforms, each once.
func (r release) bill(libraries []library) error {
	var parts []cyclonedx.Component
	for _, l := range libraries {
		url := "pkg:golang/" + l.path + "@" + l.version
		if l.ofDebian {
			url = "pkg:deb/debian/" + l.path + "@" + strings.ReplaceAll(l.version, "+", "%2B") + "?arch=source"
		}
		if slices.ContainsFunc(parts, func(c cyclonedx.Component) bool { return c.BOMRef == url }) {
			continue
		}
		var named cyclonedx.Licenses
		for _, id := range l.licences {
			named = append(named, cyclonedx.LicenseChoice{License: &cyclonedx.License{ID: id}})
		}
		parts = append(parts, cyclonedx.Component{
			BOMRef: url, Type: cyclonedx.ComponentTypeLibrary, Name: l.path, Version: l.version, PackageURL: url,
			Licenses: &named,
		})
	}
	bom := cyclonedx.NewBOM()
	bom.Metadata = &cyclonedx.Metadata{
		Timestamp: r.time.Format("2006-01-02T15:04:05Z"),
		Component: &cyclonedx.Component{
			BOMRef: "warren", Type: cyclonedx.ComponentTypeApplication, Name: "warren", Version: r.version,
			Licenses: &cyclonedx.Licenses{{License: &cyclonedx.License{ID: ownLicence}}},
		},
	}
	bom.Components = &parts
	return create(r.name("sbom.cdx.json"), func(w io.Writer) error {
		return cyclonedx.NewBOMEncoder(w, cyclonedx.BOMFileFormatJSON).SetPretty(true).Encode(bom)
	})
}

// checksums writes SHA256SUMS, which "sha256sum --check" reads.
func (r release) checksums() error {
	all, err := os.ReadDir(r.out)
	if err != nil {
		return err
	}
	return create(filepath.Join(r.out, "SHA256SUMS"), func(w io.Writer) error {
		for _, f := range all {
			sum := sha256.New()
			if err := copyFile(sum, filepath.Join(r.out, f.Name())); err != nil {
				return err
			}
			if _, err := fmt.Fprintf(w, "%x  %s\n", sum.Sum(nil), f.Name()); err != nil {
				return err
			}
		}
		return nil
	})
}
