package metrics

// memory sends the use and limits of the node's memory pools, and related figures. A pool is a part of the node's memory budget that is set
// aside for one purpose; whatever needs more than the pool has left must wait.
func (c *collector) memory(f *figures) {
	plan := f.MemoryPlan
	if plan == nil || !c.wants("warren") {
		return
	}
	for _, p := range plan.Pools {
		pool := label("pool", p.Name)
		c.sendAs("warren_memory_pool_used_bytes", "Memory that is held in a pool", float64(p.Used), pool)
		c.sendAs("warren_memory_pool_limit_bytes", "Size of that pool", float64(p.Limit), pool)
		c.sendAs("warren_memory_pool_waiting", "Queues, connections and requests that wait for room in it",
			float64(p.Waiting), pool)
	}
	c.sendAs("warren_spooled_bytes", "Messages that wait on disk for slow clients", float64(plan.Spooled), nil)
	c.sendAs("warren_memory_admission_limit_bytes", "Memory above which new clients are refused",
		float64(plan.AdmissionLimit), nil)
	c.sendAs("warren_memory_refusals_total", "Connections, channels and consumers that were refused for lack of memory",
		float64(plan.Refused), nil)
}
