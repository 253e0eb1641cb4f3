//go:build ci || soak

package cluster

import (
	"time"

	"github.com/prometheus/procfs"

	"warren/bench/proc"
)

// ProcessorTime is what node i's process has used.
func (c *Cluster) ProcessorTime(i int) time.Duration {
	c.t.Helper()
	pid, err := c.pid(i)
	if err != nil {
		c.t.Fatalf("processor time of %s: %v", c.Name(i), err)
	}
	used, err := proc.CPU(pid)
	if err != nil {
		c.t.Fatalf("processor time of %s: %v", c.Name(i), err)
	}
	return used
}

// BytesWritten is what node i's process has written to its disk, as the kernel counts it.
func (c *Cluster) BytesWritten(i int) int64 {
	c.t.Helper()
	pid, err := c.pid(i)
	if err != nil {
		c.t.Fatalf("writes of %s: %v", c.Name(i), err)
	}
	process, err := procfs.NewProc(pid)
	if err != nil {
		c.t.Fatalf("writes of %s: %v", c.Name(i), err)
	}
	counted, err := process.IO()
	if err != nil {
		c.t.Fatalf("writes of %s: %v", c.Name(i), err)
	}
	return int64(counted.WriteBytes)
}
