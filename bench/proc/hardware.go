package proc

import (
	"fmt"
	"os"
	"runtime"
	"strings"
)

// Hardware describes this machine in one line. It leaves out what /proc does not tell.
func Hardware() string {
	parts := []string{fmt.Sprintf("%d processors", runtime.NumCPU())}
	if model := field("/proc/cpuinfo", "model name"); model != "" {
		parts[0] += " (" + model + ")"
	}
	var kib float64
	if _, err := fmt.Sscanf(field("/proc/meminfo", "MemTotal"), "%f kB", &kib); err == nil {
		parts = append(parts, fmt.Sprintf("%.0f GiB of memory", kib/(1<<20)))
	}
	system := runtime.GOOS + "/" + runtime.GOARCH
	if release, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil {
		number, _, _ := strings.Cut(strings.TrimSpace(string(release)), "-")
		system += " " + number
	}
	return strings.Join(append(parts, system, runtime.Version()), ", ")
}

// field returns the value of the first line "name: value" of a file.
func field(file, name string) string {
	b, _ := os.ReadFile(file) // a missing file has no such line
	for line := range strings.Lines(string(b)) {
		if key, value, _ := strings.Cut(line, ":"); strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}
