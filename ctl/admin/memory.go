package admin

// MemoryPlan is how a node's pools of memory stand (docs/reference/limits.md, Memory).
type MemoryPlan struct {
	Pools []MemoryPool `msgpack:"pools" json:"pools"`
	// Spooled is how many bytes wait on disk for slow clients.
	Spooled uint64 `msgpack:"spooled" json:"spooled"`
	// SpoolFault says why the disk takes no more of them, while other deliveries wait for that.
	SpoolFault string `msgpack:"spool_fault,omitempty" json:"spool_fault,omitempty"`
	// AdmissionLimit is the memory beyond which the node refuses new connections, channels and consumers. Refused counts
	// those since the node's start.
	AdmissionLimit uint64 `msgpack:"admission_limit" json:"admission_limit"`
	Refused        uint64 `msgpack:"refused" json:"refused"`
}

// MemoryPool is one pool, in bytes. Waiters are the first few names of those that wait for room.
type MemoryPool struct {
	Name    string   `msgpack:"name" json:"name"`
	Used    uint64   `msgpack:"used" json:"used"`
	Limit   uint64   `msgpack:"limit" json:"limit"`
	Waiting int      `msgpack:"waiting" json:"waiting"`
	Waiters []string `msgpack:"waiters" json:"waiters"`
}
