package proc

import (
	"fmt"
	"os"
	"runtime"
	"strings"

	"github.com/prometheus/procfs"
)

// Hardware describes this machine in one line. It leaves out what /proc does not tell.
func Hardware() string {
	parts := []string{fmt.Sprintf("%d processors", runtime.NumCPU())}
	if kernel, err := procfs.NewDefaultFS(); err == nil {
		if cpus, err := kernel.CPUInfo(); err == nil && len(cpus) > 0 && cpus[0].ModelName != "" {
			parts[0] += " (" + cpus[0].ModelName + ")"
		}
		if memory, err := kernel.Meminfo(); err == nil && memory.MemTotalBytes != nil {
			parts = append(parts, fmt.Sprintf("%.0f GiB of memory", float64(*memory.MemTotalBytes)/(1<<30)))
		}
	}
	system := runtime.GOOS + "/" + runtime.GOARCH
	if release, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil {
		number, _, _ := strings.Cut(strings.TrimSpace(string(release)), "-")
		system += " " + number
	}
	return strings.Join(append(parts, system, runtime.Version()), ", ")
}
