// Package cgroup reads what Linux's control groups allow a process. A container sees its own group at the top of the
// mount; a systemd service is further down. In all functions, root is the root of the file system.
package cgroup

import (
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// MemoryLimit returns the lowest memory limit of the process's group and of the groups above it, or math.MaxInt64 if
// there is none.
func MemoryLimit(root fs.FS) int64 {
	least := int64(math.MaxInt64)
	for _, dir := range directories(root, "memory") {
		for _, file := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} { // above the second, the kernel stalls the process
			text, _ := fs.ReadFile(root, path.Join(dir, file)) // the top group has no such file
			if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && n > 0 {
				least = min(least, n)
			}
		}
	}
	return least
}

// Throttled is for how long processor limits have stopped the process's group and the groups above it.
func Throttled(root fs.FS) (sum time.Duration) {
	units := map[string]time.Duration{"throttled_usec": time.Microsecond, "throttled_time": time.Nanosecond}
	for _, dir := range directories(root, "cpu") {
		text, _ := fs.ReadFile(root, path.Join(dir, "cpu.stat")) // without the controller, nothing throttles
		for line := range strings.Lines(string(text)) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			if n, err := strconv.ParseInt(value, 10, 64); err == nil {
				sum += time.Duration(n) * units[name]
			}
		}
	}
	return sum
}

// directories are those in which a controller may have files about the process, in both versions of control groups.
func directories(root fs.FS, controller string) (all []string) {
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // absent on other systems
	table, _ := fs.ReadFile(root, "proc/self/mountinfo")
	for line := range strings.Lines(string(groups)) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3) // hierarchy, controllers, group
		switch {
		case len(fields) < 3:
		case fields[1] == "":
			all = append(all, findMount(string(table), "cgroup2", "").upwards(fields[2])...)
		case slices.Contains(strings.Split(fields[1], ","), controller):
			all = append(all, findMount(string(table), "cgroup", controller).upwards(fields[2])...)
		}
	}
	return all
}

// mount says which control group is visible at which directory.
type mount struct{ group, dir string }

var unescape = strings.NewReplacer(`\040`, " ", `\134`, `\`).Replace

// findMount finds a file system in the mount table (proc_pid_mountinfo(5)), or assumes the usual place. The
// controller is empty where one file system has them all.
func findMount(table, fsType, controller string) mount {
	usual := path.Join("/sys/fs/cgroup", controller)
	found := mount{group: "/", dir: usual}
	for line := range strings.Lines(table) {
		left, right, _ := strings.Cut(line, " - "+fsType+" ")
		what := strings.Fields(right)
		if len(what) < 2 || controller != "" && !slices.Contains(strings.Split(what[1], ","), controller) {
			continue
		}
		if where := strings.Fields(left); len(where) >= 5 {
			found = mount{group: unescape(where[3]), dir: unescape(where[4])}
		}
		if found.dir == usual {
			break
		}
	}
	return found
}

// upwards are the directories of a group and of each group above it that the mount shows.
func (m mount) upwards(group string) (all []string) {
	below, inside := strings.CutPrefix(group+"/", strings.TrimSuffix(m.group, "/")+"/")
	if !inside {
		below = ""
	}
	for dir := path.Join("/", below); ; dir = path.Dir(dir) {
		all = append(all, strings.TrimPrefix(path.Join(m.dir, dir), "/"))
		if dir == "/" {
			return all
		}
	}
}
