package store

import (
	"os"

	"warren/dataplane/base/memory/cgroup"
)

// DefaultBudget is the default for Options.Budget, the memory that message bodies may take before they are paged out. It is 40 % of the
// memory of the machine, or of the control group if that has less (RabbitMQ's vm_memory_high_watermark.relative), in bytes.
func DefaultBudget() int64 { return MemoryTotal() / 5 * 2 }

// MemoryTotal is the memory of the machine, or of the control group if that has less, in bytes.
func MemoryTotal() int64 {
	total := machineMemory()
	if total == 0 { // not known
		total = 1 << 30
	}
	return min(total, cgroup.MemoryLimit(os.DirFS("/")))
}
