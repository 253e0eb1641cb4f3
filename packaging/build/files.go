package main

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// tools are the names by which the binary is RabbitMQ's tools.
func tools() []string {
	return []string{"rabbitmqctl", "rabbitmq-queues", "rabbitmq-streams", "rabbitmq-diagnostics", "rabbitmq-upgrade", "rabbitmq-plugins", "rabbitmqadmin"}
}

// item is one thing that is installed: a file, a symbolic link or a directory.
type item struct {
	path   string // where it goes, without a slash at the beginning
	source string // file that has the content; empty for links and directories
	link   string // what a link points to
	mode   os.FileMode
	uid    int // in images
}

// documents are the files that are alike on all platforms, below the directory usr: manual pages, completion, licence.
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
		if t == "rabbitmqadmin" {
			continue // it has its own
		}
		docs = append(docs, item{path: "share/bash-completion/completions/" + t, link: "warren"})
	}
	for _, name := range []string{"LICENSE", "CHANGELOG.md", "README.md"} {
		docs = append(docs, item{path: "share/doc/warren/" + name, source: filepath.Join(r.root, name), mode: 0o644})
	}
	return docs, nil
}

func output(binary string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(binary, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s %q: %w\n%s", binary, args, err, stderr.Bytes())
	}
	return out, nil
}
