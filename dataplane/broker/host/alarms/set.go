package alarms

import "strings"

// Set is a set of resources that a node is short of. It crosses the links as one byte.
type Set byte

const (
	// Memory: the node uses more than its limit.
	Memory Set = 1 << iota
	// Disk: the file system of its data directory has less free space than its limit, or refuses writes for lack of room.
	Disk
)

// Reason is what connection.blocked says (RabbitMQ's words); "" without an alarm.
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

// names are how lists call the alarms ("Memory alarm on node …").
func (s Set) names() (names []string) {
	if s&Memory != 0 {
		names = append(names, MemoryName)
	}
	if s&Disk != 0 {
		names = append(names, DiskName)
	}
	return names
}

// usage is what a node uses; what could not be measured is not known.
type usage struct {
	memory, free           uint64
	memoryKnown, freeKnown bool
	needed                 uint64 // free space without which messages are refused
	flooded                bool   // bodies come faster than they are paged out
	noRoom                 bool   // the disk refuses writes whatever is free, as without inodes or beyond a quota
}

// judge decides what a node with these limits, in bytes, is short of; hurry says that a limit is near, so that the next look must
// come soon.
func (u usage) judge(memoryLimit, diskFreeLimit uint64) (now Set, hurry bool) {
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
