package main

import (
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// user is the one of RabbitMQ's image, so that its volumes can be taken over.
const user = 999

// defaults is a configuration file of the image. In a container every client comes from outside.
const defaults = `# The user guest may log in from everywhere, as in RabbitMQ's image. Set RABBITMQ_DEFAULT_USER and RABBITMQ_DEFAULT_PASS.
loopback_users.guest = false
`

// image makes an archive that "docker load", "podman load" and "skopeo copy oci-archive:" read: a layout as OCI specifies it, with
// Docker's manifest beside it.
func (r release) image(p platform, binary string, legal licences, work string) error {
	layer, err := r.layer(binary, legal.files, work)
	if err != nil {
		return err
	}
	img, err := r.assemble(p, layer, legal.expression())
	if err != nil {
		return err
	}
	dir := filepath.Join(work, "layout")
	l, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	tag := "warren:" + r.version
	if err := l.AppendImage(img, layout.WithAnnotations(map[string]string{
		"org.opencontainers.image.ref.name": r.version, "io.containerd.image.name": "docker.io/library/" + tag,
	})); err != nil {
		return err
	}
	if err := dockerManifest(img, tag, filepath.Join(dir, "manifest.json")); err != nil {
		return err
	}
	var items []item
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		name, err := filepath.Rel(dir, path)
		items = append(items, item{path: filepath.ToSlash(name), source: path, mode: 0o644})
		return err
	})
	if err != nil {
		return err
	}
	return create(r.name("image-"+p.String()+".tar"), func(w io.Writer) error { return writeTar(w, items, r.time) })
}

// authorities are those that Mozilla trusts without conditions, for issuers of tokens, directories and the other ends of shovels.
func authorities() string {
	var all []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			all = append(all, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return string(all)
}

// layer is the image's only one.
func (r release) layer(binary string, docs []item, work string) (v1.Layer, error) {
	items := []item{
		{path: "usr/local/bin/warren", source: binary, mode: 0o755},
		{path: "var/lib/rabbitmq", mode: 0o750, uid: user},
		{path: "run/warren", mode: 0o755, uid: user},
		{path: "tmp", mode: 0o777 | os.ModeSticky},
	}
	for _, t := range tools() {
		items = append(items, item{path: "usr/local/bin/" + t, link: "warren"})
	}
	for _, d := range docs {
		d.path = "usr/" + d.path
		items = append(items, d)
	}
	for path, text := range map[string]string{
		"etc/passwd":                           fmt.Sprintf("root:x:0:0:root:/root:/sbin/nologin\nrabbitmq:x:%[1]d:%[1]d:Warren:/var/lib/rabbitmq:/sbin/nologin\n", user),
		"etc/group":                            fmt.Sprintf("root:x:0:\nrabbitmq:x:%d:\n", user),
		"etc/rabbitmq/conf.d/10-defaults.conf": defaults,
		"etc/ssl/certs/ca-certificates.crt":    authorities(),
	} {
		file := filepath.Join(work, "root", path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644)); err != nil {
			return nil, err
		}
		items = append(items, item{path: path, source: file, mode: 0o644})
	}
	file := filepath.Join(work, "layer.tar")
	if err := create(file, func(w io.Writer) error { return writeTar(w, items, r.time) }); err != nil {
		return nil, err
	}
	return tarball.LayerFromFile(file, tarball.WithMediaType(types.OCILayer))
}

func (r release) assemble(p platform, layer v1.Layer, licence string) (v1.Image, error) {
	at := v1.Time{Time: r.time}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	img, err := mutate.Append(base, mutate.Addendum{Layer: layer, History: v1.History{Created: at, CreatedBy: "make packages"}})
	if err != nil {
		return nil, err
	}
	config, err := img.ConfigFile()
	if err != nil {
		return nil, err
	}
	return mutate.ConfigFile(img, &v1.ConfigFile{
		Architecture: p.arch, OS: p.os, Created: at, RootFS: config.RootFS, History: config.History,
		Config: v1.Config{
			User: fmt.Sprintf("%[1]d:%[1]d", user), Cmd: []string{"warren", "server"}, WorkingDir: "/", StopSignal: "SIGTERM",
			Env: []string{
				"PATH=/usr/local/bin", "HOME=/var/lib/rabbitmq", "RABBITMQ_MNESIA_BASE=/var/lib/rabbitmq/warren", "RABBITMQ_LOGS=-",
			},
			Volumes: map[string]struct{}{"/var/lib/rabbitmq": {}},
			ExposedPorts: map[string]struct{}{
				"5671/tcp": {}, "5672/tcp": {}, "15672/tcp": {}, "15674/tcp": {}, "15692/tcp": {}, "25672/tcp": {}, "61613/tcp": {},
			},
			Healthcheck: &v1.HealthConfig{
				Test: []string{"CMD", "rabbitmq-diagnostics", "-q", "check_running"}, Interval: 30 * time.Second, Timeout: 20 * time.Second,
				StartPeriod: time.Minute, Retries: 3,
			},
			Labels: map[string]string{
				"org.opencontainers.image.title": "Warren", "org.opencontainers.image.version": r.version, "org.opencontainers.image.revision": r.commit,
				"org.opencontainers.image.licenses": licence,
			},
		},
	})
}

// dockerManifest writes the list of contents that older versions of "docker load" look for.
func dockerManifest(img v1.Image, tag, file string) error {
	m, err := img.Manifest()
	if err != nil {
		return err
	}
	blob := func(h v1.Hash) string { return "blobs/" + h.Algorithm + "/" + h.Hex }
	var layers []string
	for _, l := range m.Layers {
		layers = append(layers, blob(l.Digest))
	}
	text, err := json.Marshal([]map[string]any{{"Config": blob(m.Config.Digest), "RepoTags": []string{tag}, "Layers": layers}})
	if err != nil {
		return err
	}
	return os.WriteFile(file, text, 0o644)
}
