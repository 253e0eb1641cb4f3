package main

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// serverCommand is RabbitMQ's command that starts a node.
const serverCommand = "rabbitmq-server"

// tools are the names by which the binary is RabbitMQ's commands.
func tools() []string {
	return []string{
		"rabbitmqctl", "rabbitmq-queues", "rabbitmq-streams", "rabbitmq-diagnostics", "rabbitmq-upgrade", "rabbitmq-plugins", "rabbitmqadmin", serverCommand,
	}
}

// fixtureDir is where test fixtures such as pytest-rabbitmq look for RabbitMQ's commands.
const fixtureDir = "usr/lib/rabbitmq/bin"

// fixtureLinks returns the links in fixtureDir to the binary, whose path below usr is given.
func fixtureLinks(binary string) (links []item) {
	for _, t := range tools() {
		links = append(links, item{path: fixtureDir + "/" + t, link: "../../../" + binary})
	}
	return links
}

// item is one thing that is installed: a file, a symbolic link or a directory.
type item struct {
	path   string // where it goes, without a slash at the beginning
	source string // file that has the content; empty for links and directories
	link   string // what a link points to
	mode   os.FileMode
	uid    int // in images
}

// documents are the files that are alike on all platforms, below the directory usr: manual pages, completion, the manual.
func (r release) documents(tool, work string) ([]item, error) {
	var docs []item
	add := func(path string, content []byte) error {
		file := filepath.Join(work, "docs", path)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		docs = append(docs, item{path: path, source: file, mode: 0o644})
		return os.WriteFile(file, content, 0o644)
	}
	for _, page := range append([]string{"warren"}, tools()...) {
		text, err := output(tool, "man", page)
		if err != nil {
			return nil, err
		}
		var packed bytes.Buffer
		z := gzip.NewWriter(&packed)
		if _, err := z.Write(text); err != nil {
			return nil, err
		}
		if err := z.Close(); err != nil {
			return nil, err
		}
		if err := add("share/man/man8/"+page+".8.gz", packed.Bytes()); err != nil {
			return nil, err
		}
	}
	for path, args := range map[string][]string{
		"share/bash-completion/completions/warren": {"completion", "bash"}, "share/zsh/site-functions/_warren": {"completion", "zsh"},
		"share/bash-completion/completions/rabbitmqadmin": {"admin", "--bash-completion"},
	} {
		script, err := output(tool, args...)
		if err == nil {
			err = add(path, script)
		}
		if err != nil {
			return nil, err
		}
	}
	for _, t := range tools() { // bash loads the file with the command's name
		if t == "rabbitmqadmin" || t == serverCommand {
			continue // the first has its own, and the second has no subcommands
		}
		docs = append(docs, item{path: "share/bash-completion/completions/" + t, link: "warren"})
	}
	manual, err := r.manual()
	return append(docs, manual...), err
}

// docDir has the pages as the sources have them, so that their links and the paths in messages lead somewhere.
const docDir = "share/doc/warren/"

// manual is the pages with their pictures, the alert rules and the dashboards.
func (r release) manual() ([]item, error) {
	// Small systems leave out share/doc, so the files that Prometheus and Grafana read are elsewhere.
	items := []item{{path: docDir + "packaging/prometheus", link: "../../../warren/prometheus"}}
	add := func(to, name string) {
		items = append(items, item{path: to, source: filepath.Join(r.root, name), mode: 0o644})
	}
	for _, name := range []string{
		"CHANGELOG.md", "README.md", "SECURITY.md", "CONTRIBUTING.md", "packaging/helm/warren/values.yaml",
	} {
		add(docDir+name, name)
	}
	for _, tree := range []struct {
		from, to   string
		extensions []string
	}{
		{"docs", docDir + "docs", []string{".md", ".svg", ".webp"}},
		{"docs/applications/examples", docDir + "docs/applications/examples", []string{".go", ".py"}},
		{"packaging/prometheus", "share/warren/prometheus", []string{".yml", ".json"}},
	} {
		err := fs.WalkDir(os.DirFS(r.root), tree.from, func(name string, _ fs.DirEntry, err error) error {
			if slices.Contains(tree.extensions, filepath.Ext(name)) {
				add(tree.to+strings.TrimPrefix(name, tree.from), name)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return items, nil
}

func output(binary string, args ...string) ([]byte, error) {
	return outputOf(exec.Command(binary, args...))
}

func outputOf(cmd *exec.Cmd) ([]byte, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%q: %w\n%s", cmd.Args, err, stderr.Bytes())
	}
	return out, nil
}
