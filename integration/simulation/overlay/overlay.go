// Package overlay makes the files that "go test -overlay" builds the simulation with: a runtime in which a seed
// decides everything, and the planted faults. Both are generated from the sources on this machine, which stay as they
// are.
package overlay

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Files are the texts that replace or add source files, by absolute path.
type Files map[string]string

func (f Files) read(path string) (string, error) {
	if text, ok := f[path]; ok {
		return text, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("read a source file: %w", err)
	}
	return string(text), nil
}

// replace changes a text that must occur once in the file.
func (f Files) replace(path, from, to string) error {
	text, err := f.read(path)
	if err != nil {
		return err
	}
	if n := strings.Count(text, from); n != 1 {
		return fmt.Errorf("%s has %q %d times instead of once", path, from, n)
	}
	f[path] = strings.Replace(text, from, to, 1)
	return nil
}

// Write stores the files in a directory, and returns the flag that makes the go command use them.
func (f Files) Write(dir string) (flag string, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", fmt.Errorf("make the overlay's directory: %w", err)
	}
	replace := map[string]string{}
	for i, path := range slices.Sorted(maps.Keys(f)) {
		replace[path] = filepath.Join(dir, fmt.Sprintf("%d-%s.txt", i, filepath.Base(path)))
		if err := os.WriteFile(replace[path], []byte(f[path]), 0o644); err != nil {
			return "", fmt.Errorf("write the overlay: %w", err)
		}
	}
	index := filepath.Join(dir, "overlay.json")
	text, _ := json.Marshal(map[string]any{"Replace": replace}) // strings always can
	if err := os.WriteFile(index, text, 0o644); err != nil {
		return "", fmt.Errorf("write the overlay: %w", err)
	}
	return "-overlay=" + index, nil
}

// Replayable is Runtime for the Go that a command runs, after that Go has compiled it in dir.
func Replayable(goCommand, root, dir string) (Files, error) {
	goroot, err := exec.Command(goCommand, "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("ask %s for its GOROOT: %w", goCommand, err)
	}
	files, err := Runtime(strings.TrimSpace(string(goroot)), root)
	if err != nil {
		return nil, err
	}
	flag, err := files.Write(dir)
	if err != nil {
		return nil, err
	}
	if out, err := exec.Command(goCommand, "build", flag, "os").CombinedOutput(); err != nil {
		return nil, fmt.Errorf("compile the changed runtime: %w\n%s", err, out)
	}
	return files, nil
}
