package config

import "strconv"

// QueueTypes are the settings about types of queues.
type QueueTypes struct {
	// Default names the type of queues that are declared without one, in virtual hosts that have no default; "" is classic.
	Default string
	// Relaxed allows an existing quorum queue to be redeclared as a classic queue.
	Relaxed bool
	// QuorumAsMirrored is "true", "false", or "" if it is not set. With false, quorum queues are refused; true has no effect.
	QuorumAsMirrored string
	// GroupSize is how many members a new quorum queue has whose declaration names no size; 0: three.
	GroupSize int
}

func queueTypeKeys() []key {
	names := word("classic", "quorum", "stream")
	for _, short := range []string{"classic", "quorum", "stream"} {
		names = synonym(names, "rabbit_"+short+"_queue", short)
	}
	return append(replicationKeys(),
		value("default_queue_type", func(c *Config) *string { return &c.QueueTypes.Default }, optional(names)),
		value("quorum_queue.property_equivalence.relaxed_checks_on_redeclaration", func(c *Config) *bool { return &c.QueueTypes.Relaxed }, flag()),
		value("quorum_queue.initial_cluster_size", func(c *Config) *int { return &c.QueueTypes.GroupSize }, optional(number(1, 1<<16))),
		value("warren.quorum_queues_as_mirrored", func(c *Config) *string { return &c.QueueTypes.QuorumAsMirrored },
			form[string]{func(text string) (string, error) {
				on, err := parseBool(text)
				return strconv.FormatBool(on), err
			}, given[string]}),
	)
}

func isGroupSize(text string) bool {
	_, err := number(1, 1<<16).read(text)
	return err == nil
}
