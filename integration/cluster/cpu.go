//go:build ci || soak

package cluster

import (
	"time"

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
