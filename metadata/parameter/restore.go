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
	Holds Holds `json:"holds,omitempty"`
	// Keeps say, by virtual host, which queues do not expire. They have no Movers.
	Keeps Holds `json:"keeps,omitempty"`
	// Targets say which queues take dead letters beyond their length limits. They have no Movers.
	Targets Holds `json:"targets,omitempty"`
}

// Holds name queues, shovels and upstreams by their virtual hosts.
type Holds map[string]*Hold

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
	return r.Holds.HasMover(vhost, component, name)
}

// HasMover reports whether a shovel or an upstream is named.
func (hs Holds) HasMover(vhost, component, name string) bool {
	h := hs[vhost]
	return h != nil && slices.Contains(h.Movers, MoverName(component, name))
}

// HasQueue reports whether one of the named queues matches.
func (hs Holds) HasQueue(vhost string, matches func(queue string) bool) bool {
	h := hs[vhost]
	return h != nil && (h.AllQueues || slices.ContainsFunc(h.Queues, matches))
}

// ShovelVHost is the virtual host to which a shovel's address leads. Without a path that is "/", wherever the shovel is defined.
func (u URI) ShovelVHost() string { return u.VHostOr("/", "/") }

// VHostOr is the virtual host to which an address leads. Without a path, an address without a host means own, and any
// other means remote.
func (u URI) VHostOr(own, remote string) string {
	switch {
	case u.HasVHost && u.VHost != "":
		return u.VHost
	case u.Local && !u.HasVHost && own != "":
		return own
	}
	return remote
}
