package alarms

import "strings"

// Set is a set of resources that a node is short of. It is sent between nodes as one byte.
type Set byte

const (
	// Memory means that the node uses more memory than its limit.
	Memory Set = 1 << iota
	// Disk means that the file system of the node's data directory has less free space than its limit, or refuses writes for lack of room.
	Disk
)

// Reason returns the reason for connection.blocked, in RabbitMQ's words, or "" without an alarm.
func (s Set) Reason() string {
	if s == 0 {
		return ""
	}
	var low []string
	if s&Memory != 0 {
		low = append(low, "memory")
	}
	if s&Disk != 0 {
		low = append(low, "disk")
	}
	return "low on " + strings.Join(low, " & ")
}

// names returns the names of the alarms as lists show them ("Memory alarm on node …").
func (s Set) names() (names []string) {
	if s&Memory != 0 {
		names = append(names, MemoryName)
	}
	if s&Disk != 0 {
		names = append(names, DiskName)
	}
	return names
}

// usage is a measurement of a node's memory and free disk space. memoryKnown and freeKnown are false if the measurement has failed.
type usage struct {
	memory, free           uint64
	memoryKnown, freeKnown bool
	needed                 uint64 // free space below which the store needs publishers blocked
	flooded                bool   // message bodies arrive faster than they are paged out
	noRoom                 bool   // The disk refuses writes whatever it reports as free, as without inodes or beyond a quota.
}

// evaluate returns the alarms of a node with these limits, in bytes. hurry says that a limit is near, so that the next measurement must come
// soon.
func (u usage) evaluate(memoryLimit, diskFreeLimit uint64) (now Set, hurry bool) {
	if u.memoryKnown {
		if u.memory > memoryLimit {
			now |= Memory
		}
		hurry = u.memory > memoryLimit/4*3 && u.memory <= memoryLimit
	}
	if u.flooded {
		now, hurry = now|Memory, true
	}
	if u.noRoom {
		now |= Disk
	}
	if u.freeKnown {
		diskFreeLimit = max(diskFreeLimit, u.needed)
		if u.free < diskFreeLimit {
			now |= Disk
		}
		hurry = hurry || u.free < 8*diskFreeLimit
	}
	return now, hurry
}

// The values of Alarm.Resource.
const (
	MemoryName = "Memory"
	DiskName   = "Free disk space"
)
