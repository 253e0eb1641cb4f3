package parameter

import (
	"encoding/json"
	"slices"
	"strings"
)

// RestoreRecords is how the names of the global parameters begin that record unfinished restores.
const RestoreRecords = "warren_backup_restore_"

// Restore is what the nodes read in the record of an unfinished restore (backup.md, Messages that move on).
type Restore struct {
	// Name is that of the global parameter.
	Name   string `json:"-"`
	Backup string `json:"backup"`
	// Options are those with which warren backup restore goes on with it.
	Options []string `json:"options,omitempty"`
	// Holds say, by virtual host, which shovels and links may not run.
	Holds map[string]*Hold `json:"holds,omitempty"`
	// Keeps say, by virtual host, which queues do not expire. They have no Movers.
	Keeps map[string]*Hold `json:"keeps,omitempty"`
}

// Hold is what an unfinished restore keeps still in one virtual host.
type Hold struct {
	// Queues are those from which no shovel or link takes messages. AllQueues stands for a list that would be too long.
	Queues    []string `json:"queues,omitempty"`
	AllQueues bool     `json:"all_queues,omitempty"`
	// Movers are the shovels and upstreams that the restore still has to give their queues and positions; see MoverName.
	Movers []string `json:"movers,omitempty"`
}

// MoverName names a shovel or an upstream in a Hold.
func MoverName(component, name string) string { return component + " " + name }

// ParseRestore reads a global parameter. ok is false if it is no record of a restore, or cannot be read.
func ParseRestore(name, value string) (r Restore, ok bool) {
	ok = strings.HasPrefix(name, RestoreRecords) && json.Unmarshal([]byte(value), &r) == nil
	r.Name = name
	return r, ok
}

// HoldsMover reports whether a shovel or an upstream waits for the restore, whatever it reads.
func (r Restore) HoldsMover(vhost, component, name string) bool {
	h := r.Holds[vhost]
	return h != nil && slices.Contains(h.Movers, MoverName(component, name))
}

// HoldsQueue reports whether the restore keeps shovels and links away from a queue for which is holds.
func (r Restore) HoldsQueue(vhost string, is func(queue string) bool) bool {
	h := r.Holds[vhost]
	return h != nil && (h.AllQueues || slices.ContainsFunc(h.Queues, is))
}

// KeepsQueue reports whether the restore keeps a queue from expiring.
func (r Restore) KeepsQueue(vhost, name string) bool {
	h := r.Keeps[vhost]
	return h != nil && (h.AllQueues || slices.Contains(h.Queues, name))
}

// VHostOr is the virtual host to which an address leads. own is that of the shovel, and remote the one that an address
// with a host and without a path means.
func (u URI) VHostOr(own, remote string) string {
	switch {
	case u.HasVHost && u.VHost != "":
		return u.VHost
	case u.Local && !u.HasVHost && own != "":
		return own
	}
	return remote
}
