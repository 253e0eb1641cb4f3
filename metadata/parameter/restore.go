package parameter

import (
	"encoding/json"
	"slices"
	"strings"
)

// This file reads the record of an unfinished restore of a backup. A restore verifies itself by counting the messages in each queue, so no
// message may leave a queue before that count. The record therefore names the queues that must not expire or be read by a shovel or
// federation link, and the shovels and upstreams (movers) that must not run yet.

// RestoreRecords is the prefix of the global parameters that record unfinished restores of backups.
const RestoreRecords = "warren_backup_restore_"

// Restore is the part of an unfinished restore's record that the nodes read. It says what they must hold back until the restore is done
// (backup.md, Messages that move on).
type Restore struct {
	// Name is the name of the global parameter.
	Name   string `json:"-"`
	Backup string `json:"backup"`
	// Options are the command-line options with which warren backup restore resumes the restore.
	Options []string `json:"options,omitempty"`
	// Holds lists, by virtual host, the shovels and federation links that must not run.
	Holds Holds `json:"holds,omitempty"`
	// Keeps lists, by virtual host, the queues that must not expire. Its entries have no Movers.
	Keeps Holds `json:"keeps,omitempty"`
	// Targets lists, by virtual host, the queues that accept dead letters beyond their length limits. Its entries have no Movers.
	Targets Holds `json:"targets,omitempty"`
}

// Holds maps virtual hosts to the queues, shovels and upstreams that a restore names in them.
type Holds map[string]*Hold

// Hold names the queues, shovels and upstreams of one virtual host that an unfinished restore protects.
type Hold struct {
	// Queues lists the protected queues. In Restore.Holds, no shovel or link takes messages from them. AllQueues replaces a list that would
	// be too long.
	Queues    []string `json:"queues,omitempty"`
	AllQueues bool     `json:"all_queues,omitempty"`
	// Movers lists the shovels and upstreams whose queues and positions have yet to be restored; see MoverName.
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

// HoldsMover reports whether a shovel or an upstream must wait for the restore, whichever queue it reads.
func (r Restore) HoldsMover(vhost, component, name string) bool {
	return r.Holds.HasMover(vhost, component, name)
}

// HasMover reports whether the holds name a shovel or an upstream.
func (hs Holds) HasMover(vhost, component, name string) bool {
	h := hs[vhost]
	return h != nil && slices.Contains(h.Movers, MoverName(component, name))
}

// HasQueue reports whether matches is true for one of the queues that the holds name in a virtual host. It is always true with AllQueues.
func (hs Holds) HasQueue(vhost string, matches func(queue string) bool) bool {
	h := hs[vhost]
	return h != nil && (h.AllQueues || slices.ContainsFunc(h.Queues, matches))
}

// ShovelVHost is the virtual host to which a shovel's address leads. Without a path that is "/", wherever the shovel is defined.
func (u URI) ShovelVHost() string { return u.VHostOr("/", "/") }

// VHostOr returns the virtual host that a URI names in its path. A URI with neither a host nor a path, "amqp://", means this cluster, and
// gives own unless own is empty. Any other URI without a name in its path gives remote.
func (u URI) VHostOr(own, remote string) string {
	switch {
	case u.HasVHost && u.VHost != "":
		return u.VHost
	case u.IsLocal && !u.HasVHost && own != "":
		return own
	}
	return remote
}
