package admin

// MemoryPlan reports the use of a node's memory pools (docs/reference/limits.md, Memory).
type MemoryPlan struct {
	Pools []MemoryPool `msgpack:"pools" json:"pools"`
	// Spooled is how many bytes wait on disk for slow clients.
	Spooled uint64 `msgpack:"spooled" json:"spooled"`
	// SpoolFault says why no more bytes can be spooled to disk, while other deliveries wait because of that.
	SpoolFault string `msgpack:"spool_fault,omitempty" json:"spool_fault,omitempty"`
	// AdmissionLimit is the memory use beyond which the node refuses new connections, channels and consumers. Refused counts those refusals
	// since the node's start.
	AdmissionLimit uint64 `msgpack:"admission_limit" json:"admission_limit"`
	Refused        uint64 `msgpack:"refused" json:"refused"`
}

// MemoryPool is the use of one pool, in bytes. Waiting counts the parties that wait for room in it, and Waiters names the first few.
type MemoryPool struct {
	Name    string   `msgpack:"name" json:"name"`
	Used    uint64   `msgpack:"used" json:"used"`
	Limit   uint64   `msgpack:"limit" json:"limit"`
	Waiting int      `msgpack:"waiting" json:"waiting"`
	Waiters []string `msgpack:"waiters" json:"waiters"`
}
