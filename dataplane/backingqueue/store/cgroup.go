package store

import (
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// cgroupMemory returns the lowest memory limit of the process's control group and of the groups above it, or math.MaxInt64 if there is
// none. root is the root of the file system. A container sees its own group at the top of the mount; a systemd service is further down.
func cgroupMemory(root fs.FS) int64 {
	least := int64(math.MaxInt64)
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // absent on other systems
	for line := range strings.Lines(string(groups)) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3) // hierarchy, controllers, group
		switch {
		case len(fields) < 3:
		case fields[1] == "":
			unified := cgroupMount(root, "cgroup2", "/sys/fs/cgroup")
			for _, file := range []string{"memory.max", "memory.high"} { // above the second, the kernel stalls the process
				least = min(least, lowestLimit(root, unified, fields[2], file))
			}
		case slices.Contains(strings.Split(fields[1], ","), "memory"):
			least = min(least, lowestLimit(root, cgroupMount(root, "cgroup", "/sys/fs/cgroup/memory"), fields[2], "memory.limit_in_bytes"))
		}
	}
	return least
}

// mount says which control group is visible at which directory.
type mount struct{ group, dir string }

// cgroupMount finds the memory controller's file system of a type in the mount table (proc_pid_mountinfo(5)), or assumes the usual place.
func cgroupMount(root fs.FS, fsType, usual string) mount {
	found := mount{group: "/", dir: usual}
	table, _ := fs.ReadFile(root, "proc/self/mountinfo")
	unescape := strings.NewReplacer(`\040`, " ", `\134`, `\`).Replace
	for line := range strings.Lines(string(table)) {
		left, right, _ := strings.Cut(line, " - ")
		where, what := strings.Fields(left), strings.Fields(right)
		if len(where) < 5 || len(what) < 3 || what[0] != fsType || fsType == "cgroup" && !slices.Contains(strings.Split(what[2], ","), "memory") {
			continue
		}
		found = (mount{group: unescape(where[3]), dir: unescape(where[4])})
		if found.dir == usual {
			break
		}
	}
	return found
}

// lowestLimit reads a limit's file in a group and in each group above it that the mount shows.
func lowestLimit(root fs.FS, m mount, group, file string) int64 {
	below, inside := strings.CutPrefix(group+"/", strings.TrimSuffix(m.group, "/")+"/")
	if !inside {
		below = ""
	}
	least := int64(math.MaxInt64)
	for dir := path.Join("/", below); ; dir = path.Dir(dir) {
		text, _ := fs.ReadFile(root, strings.TrimPrefix(path.Join(m.dir, dir, file), "/")) // the top group has no such file
		if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && n > 0 {
			least = min(least, n)
		}
		if dir == "/" {
			return least
		}
	}
}
