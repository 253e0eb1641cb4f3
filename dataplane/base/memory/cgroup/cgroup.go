// Package cgroup reads what Linux's control groups allow a process. A container sees its own group at the top of the
// mount; a systemd service is further down. In all functions, root is the root of the file system.
package cgroup

import (
	"fmt"
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// MemoryLimit returns the lowest memory limit of the process's group and of the groups above it, or math.MaxInt64 if
// there is none. A system container of LXC cannot see the group that limits it, and finds that limit only in /proc/meminfo.
func MemoryLimit(root fs.FS) int64 {
	least := memTotal(root)
	for _, dir := range directories(root, "memory") {
		for _, file := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} { // above memory.high, the kernel stalls the process
			text, _ := fs.ReadFile(root, path.Join(dir, file)) // the top group has no such file
			if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && n > 0 {
				least = min(least, n)
			}
		}
	}
	return least
}

// memTotal returns the memory that /proc/meminfo states, in bytes, or math.MaxInt64 if it states none.
func memTotal(root fs.FS) int64 {
	text, _ := fs.ReadFile(root, "proc/meminfo") // absent on other systems
	for line := range strings.Lines(string(text)) {
		var kibibytes int64
		if _, err := fmt.Sscanf(line, "MemTotal: %d kB", &kibibytes); err == nil && kibibytes > 0 {
			return min(kibibytes, math.MaxInt64>>10) << 10
		}
	}
	return math.MaxInt64
}

// Throttling sums up the effect of the CPU limits on the process's group and the groups above it.
type Throttling struct {
	// Stopped is the time for which the limits have stopped the groups, summed over the processors.
	Stopped time.Duration
	// Periods is the total length of the periods with throttling, and Quota the processor time that the limits allowed in those periods.
	Periods, Quota time.Duration
}

// Throttled reads the counts of the processor limits.
func Throttled(root fs.FS) (sum Throttling) {
	for _, dir := range directories(root, "cpu") {
		words := func(file string) []string {
			text, _ := fs.ReadFile(root, path.Join(dir, file)) // without the controller, nothing throttles
			return strings.Fields(string(text))
		}
		counts := map[string]time.Duration{}
		for pair := range slices.Chunk(words("cpu.stat"), 2) {
			counts[pair[0]] = number(pair[len(pair)-1])
		}
		sum.Stopped += counts["throttled_usec"]*time.Microsecond + counts["throttled_time"] // version 2 counts microseconds, version 1 nanoseconds
		periods := counts["nr_throttled"]
		if periods == 0 {
			continue
		}
		// Version 2 has the quota and the period in cpu.max, and version 1 has a file for each.
		if limit := slices.Concat(words("cpu.max"), words("cpu.cfs_quota_us"), words("cpu.cfs_period_us")); len(limit) == 2 {
			sum.Quota += periods * number(limit[0]) * time.Microsecond
			sum.Periods += periods * number(limit[1]) * time.Microsecond
		}
	}
	return sum
}

// number parses a counter or limit, as a Duration without a unit, which the caller multiplies by the unit. It returns 0 for "max" and -1,
// which mean no limit.
func number(word string) time.Duration {
	n, _ := strconv.ParseInt(word, 10, 64)
	return time.Duration(max(n, 0))
}

// directories returns the directories in which a controller may have files about the process, for both versions of control groups.
func directories(root fs.FS, controller string) (all []string) {
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // absent on other systems
	table, _ := fs.ReadFile(root, "proc/self/mountinfo")
	for line := range strings.Lines(string(groups)) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3) // hierarchy, controllers, group
		switch {
		case len(fields) < 3:
		case fields[1] == "":
			all = append(all, findMount(string(table), "cgroup2", "").dirsUpToRoot(fields[2])...)
		case slices.Contains(strings.Split(fields[1], ","), controller):
			all = append(all, findMount(string(table), "cgroup", controller).dirsUpToRoot(fields[2])...)
		}
	}
	return all
}

// mount says which control group is visible at which directory.
type mount struct{ group, dir string }

var unescape = strings.NewReplacer(`\040`, " ", `\134`, `\`).Replace

// findMount finds a cgroup file system in the mount table (proc_pid_mountinfo(5)), or assumes the usual mount point. controller is empty
// for version 2, where one file system has all controllers.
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

// dirsUpToRoot returns the directories of a group and of each of its ancestors that is visible in the mount.
func (m mount) dirsUpToRoot(group string) (all []string) {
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
