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
	"slices"
	"strings"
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
const defaults = `# While guest is the first user, other containers and private networks may log in as guest with the password guest.
# For production, set RABBITMQ_DEFAULT_USER and RABBITMQ_DEFAULT_PASS.
warren.guest_from_private_networks = true
`

// enabledPlugins is the list of RabbitMQ's image with the console. The list opens the port of the metrics. A prometheus key in defaults
// would do that too, but would replace the same key of a user's rabbitmq.conf.
const enabledPlugins = "[rabbitmq_management,rabbitmq_prometheus].\n"

// variant is one of the image's tags. They have the same files.
type variant struct {
	suffix  string // of the tag and of the archive's name
	user    int
	command []string
}

func variants() []variant {
	return []variant{
		{"", user, []string{"warren", "server"}},
		{"-root", 0, []string{"rabbitmq-server"}}, // this command drops the rights
	}
}

// images makes all variants for a platform, and returns what they contain beside the binary. Error: errNoDebian.
func (r release) images(p platform, binary string, legal licences, work string) ([]library, error) {
	sh, err := r.shell(p, work)
	if err != nil {
		return nil, err
	}
	layer, err := r.layer(binary, legal.files, sh, work)
	if err != nil {
		return nil, err
	}
	legal.libraries = slices.Concat(legal.libraries, sh.parts)
	for _, v := range variants() {
		img, err := r.assemble(p, v, layer, legal.expression())
		if err == nil {
			err = r.writeImage(p, v, img, work)
		}
		if err != nil {
			return nil, err
		}
	}
	return sh.parts, nil
}

// writeImage makes an archive that "docker load", "podman load" and "skopeo copy oci-archive:" read: a layout as OCI specifies it, with
// Docker's manifest beside it.
func (r release) writeImage(p platform, v variant, img v1.Image, work string) error {
	dir := filepath.Join(work, "layout"+v.suffix)
	l, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	tag := "warren:" + r.version + v.suffix
	if err := l.AppendImage(img, layout.WithAnnotations(map[string]string{
		"org.opencontainers.image.ref.name": r.version + v.suffix, "io.containerd.image.name": "docker.io/library/" + tag,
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
	return create(r.name("image"+v.suffix+"-"+p.String()+".tar"), func(w io.Writer) error { return writeTar(w, items, r.time) })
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
func (r release) layer(binary string, docs []item, sh shell, work string) (v1.Layer, error) {
	items := []item{
		{path: "usr/local/bin/warren", source: binary, mode: 0o755},
		{path: "run/warren", mode: 0o755, uid: user},
		{path: "root", mode: 0o700},
		{path: "tmp", mode: 0o777 | os.ModeSticky},
		{path: "plugins", link: "opt/rabbitmq/plugins"},
		{path: "opt/rabbitmq/sbin", link: "../../usr/local/bin"},
		{path: "opt/bitnami/rabbitmq/sbin", link: "../../../usr/local/bin"},
	}
	items = append(items, sh.items...)
	// Any user may run the node, as in RabbitMQ's image. A new volume gets the mode of the directory that it covers.
	for _, dir := range []string{
		"var/lib/rabbitmq", "var/lib/rabbitmq/mnesia", "var/log/rabbitmq", "etc/rabbitmq", "etc/rabbitmq/conf.d", "etc/warren",
		"opt/rabbitmq/plugins", "var/lib/warren-volumes",
		"bitnami", "bitnami/rabbitmq", "bitnami/rabbitmq/mnesia", "opt/bitnami/rabbitmq/.rabbitmq/mnesia",
	} {
		items = append(items, item{path: dir, mode: 0o777 | os.ModeSticky, uid: user})
	}
	for name, script := range map[string]string{
		"docker-entrypoint.sh": "docker-entrypoint.sh", "rabbitmq-server": "rabbitmq-server.sh", "gosu": "gosu.sh", "su-exec": "gosu.sh",
		"apt-get": "no-packages.sh", "apt": "no-packages.sh", "apk": "no-packages.sh",
	} {
		items = append(items, item{path: "usr/local/bin/" + name, source: filepath.Join(r.root, "packaging", "image", script), mode: 0o755})
	}
	for _, t := range tools() {
		if t != serverCommand { // in the path, that is the script which prepares the volume
			items = append(items, item{path: "usr/local/bin/" + t, link: "warren"})
		}
	}
	items = append(items, fixtureLinks("local/bin/warren")...)
	for _, d := range docs {
		d.path = "usr/" + d.path
		items = append(items, d)
	}
	for path, text := range map[string]string{
		"etc/passwd":                           fmt.Sprintf("root:x:0:0:root:/root:/bin/sh\nrabbitmq:x:%[1]d:%[1]d:Warren:/var/lib/rabbitmq:/bin/sh\n", user),
		"etc/group":                            fmt.Sprintf("root:x:0:\nrabbitmq:x:%d:\n", user),
		"etc/rabbitmq/conf.d/10-defaults.conf": defaults,
		"etc/rabbitmq/enabled_plugins":         enabledPlugins,
		"etc/ssl/certs/ca-certificates.crt":    authorities(),
	} {
		file := filepath.Join(work, "root", path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644)); err != nil {
			return nil, err
		}
		made := item{path: path, source: file, mode: 0o644}
		if strings.HasPrefix(path, "etc/rabbitmq/") { // Dockerfiles change these files
			made.uid = user
		}
		items = append(items, made)
	}
	file := filepath.Join(work, "layer.tar")
	if err := create(file, func(w io.Writer) error { return writeTar(w, items, r.time) }); err != nil {
		return nil, err
	}
	return tarball.LayerFromFile(file, tarball.WithMediaType(types.OCILayer))
}

func (r release) assemble(p platform, v variant, layer v1.Layer, licence string) (v1.Image, error) {
	at := v1.Time{Time: r.time}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	// Podman's build cache tells images apart by their layers and history alone.
	history := v1.History{Created: at, CreatedBy: "make packages # warren:" + r.version + v.suffix}
	img, err := mutate.Append(base, mutate.Addendum{Layer: layer, History: history})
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
			User: fmt.Sprintf("%[1]d:%[1]d", v.user), Entrypoint: []string{"docker-entrypoint.sh"}, Cmd: v.command,
			WorkingDir: "/", StopSignal: "SIGTERM",
			Env: []string{
				"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/var/lib/rabbitmq", "WARREN_VOLUME=/var/lib/rabbitmq",
				"RABBITMQ_LOGS=-", "RABBITMQ_HOME=/opt/rabbitmq", "RABBITMQ_DATA_DIR=/var/lib/rabbitmq",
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
