package volume

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// Mounts says which directories have a volume mounted on them.
type Mounts interface {
	// Volume reports whether a volume is mounted on dir, so that dir shows something other than the content of its parent's file system.
	// root is the directory of the volume's file system that is mounted, or "" if that is unknown.
	Volume(dir string) (root string, mounted bool)
}

// mount is a line of Linux's mountinfo.
type mount struct{ device, root, point string }

// mountTable implements Mounts for this process. The table is empty on systems without mountinfo, where only the devices are compared.
type mountTable []mount

// ReadMounts returns the mounts that this process sees.
func ReadMounts() Mounts {
	text, _ := os.ReadFile("/proc/self/mountinfo")
	return parseMounts(string(text))
}

func parseMounts(text string) (table mountTable) {
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); len(fields) > 4 {
			table = append(table, mount{fields[2], unescape(fields[3]), unescape(fields[4])})
		}
	}
	return table
}

// unescape reads the octal escapes with which mountinfo writes blanks and backslashes.
func unescape(field string) string {
	if text, err := strconv.Unquote(`"` + strings.ReplaceAll(field, `"`, `\"`) + `"`); err == nil {
		return text
	}
	return field
}

// Volume implements Mounts. A directory that is bound onto itself is no volume: systemd does that with each directory that a sandboxed
// service may write to, whether or not the real volume is there.
func (t mountTable) Volume(dir string) (root string, mounted bool) {
	own, parent := t.containing(dir), t.containing(filepath.Dir(dir))
	if own.point != dir {
		return "", onOtherDevice(dir)
	}
	below, _ := filepath.Rel(parent.point, dir)
	return own.root, own.device != parent.device || own.root != filepath.Join(parent.root, below)
}

// containing returns the topmost mount that a directory lies on.
func (t mountTable) containing(dir string) (found mount) {
	for _, m := range slices.Backward(t) {
		if within(dir, m.point) && len(m.point) > len(found.point) {
			found = m
		}
	}
	return found
}

// onOtherDevice reports whether a directory exists, and has another device than its parent.
func onOtherDevice(dir string) bool {
	var own, parent syscall.Stat_t
	return syscall.Stat(dir, &own) == nil && syscall.Stat(filepath.Dir(dir), &parent) == nil && own.Dev != parent.Dev
}

// within reports whether path is dir or lies below it.
func within(path, dir string) bool {
	return path == dir || strings.HasPrefix(path, strings.TrimSuffix(dir, "/")+"/")
}

// mostLinks bounds the symbolic links that resolve follows, which may form a cycle.
const mostLinks = 40

// resolve follows the symbolic links in an absolute path, also those whose target does not exist, as on a volume that is missing.
func resolve(path string) string {
	links := 0
	var follow func(path string) string
	follow = func(path string) string {
		if path == filepath.Dir(path) {
			return path
		}
		path = filepath.Join(follow(filepath.Dir(path)), filepath.Base(path))
		target, err := os.Readlink(path)
		if err != nil || links == mostLinks {
			return path
		}
		links++
		if !filepath.IsAbs(target) {
			target = filepath.Join(filepath.Dir(path), target)
		}
		return follow(filepath.Clean(target))
	}
	return follow(path)
}

// possibleMountPoints returns the directories on which a path depends, without "/". They include the directories that contain a symbolic
// link through which the path leads.
func possibleMountPoints(path string) (dirs []string) {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		for dir := resolve(path); dir != filepath.Dir(dir) && !slices.Contains(dirs, dir); dir = filepath.Dir(dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}
