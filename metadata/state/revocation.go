package state

import (
	"bytes"
	"slices"
	"strings"
)

// This file has two aids to access control. It records the exchanges whose messages the queue of a shovel or a federation link may hold,
// and it recognises the commands that may take access away from a user.

// These prefixes begin the names of buffers: the queues in which the messages of an exchange wait for a shovel or a federation link.
const (
	ShovelBuffer     = "shovel: "
	FederationBuffer = "federation: "
)

// maxBufferSources bounds Queue.Sources. A shovel's or link's queue has one source, unless somebody edits the shovel.
const maxBufferSources = 64

// IsBuffer reports whether a name is that of the queue of a shovel or a federation link.
func IsBuffer(queue string) bool {
	return strings.HasPrefix(queue, ShovelBuffer) || strings.HasPrefix(queue, FederationBuffer)
}

// noteSource is called when a binding is removed. If it led to the queue of a shovel or a federation link, the queue records the exchange in
// Sources, because it may still hold that exchange's messages, which the exchange's permissions guard.
func (s *State) noteSource(b *Binding) {
	if b.Kind != KindQueue || !IsBuffer(b.Destination) || !s.keepsBufferSources() {
		return
	}
	was, ok := s.Queue(b.Vhost, b.Destination)
	if !ok || slices.Contains(was.Sources, b.Source) || len(was.Sources) == maxBufferSources {
		return
	}
	q := was.clone()
	q.Sources = append(slices.Clone(q.Sources), b.Source)
	s.putQueue(q)
}

// SourcesOf are the exchanges that a queue is or was bound to, sorted.
func (s *State) SourcesOf(vhost, queue string) (sources []string) {
	if q, ok := s.Queue(vhost, queue); ok {
		sources = append(sources, q.Sources...)
	}
	for _, b := range s.BindingsTo(vhost, KindQueue, queue) {
		sources = append(sources, b.Source)
	}
	slices.Sort(sources)
	return slices.Compact(sources)
}

// restoreSources gives a restored queue the Sources that it had in the other cluster, up to maxBufferSources.
func (s *State) restoreSources(q *Queue, sources []string) {
	if s.keepsBufferSources() {
		q.Sources = sources[:min(len(sources), maxBufferSources)]
	}
}

// MayRevoke reports whether a command can take away access that a user has now. The proposer of such a command answers only when the nodes
// have stopped what their clients may no longer do.
func (s *State) MayRevoke(cmd Command) bool {
	switch c := cmd.(type) {
	case *DeleteUser, *DeleteVhost, *ClearPermission:
		return true
	case *PutUser:
		was, ok := s.User(c.User.Name)
		return ok && (!bytes.Equal(was.PasswordHash, c.User.PasswordHash) || lostATag(c.User.Tags, was.Tags))
	case *SetUserPassword:
		return true
	case *SetUserTags:
		was, ok := s.User(c.Name)
		return ok && lostATag(c.Tags, was.Tags)
	case *SetPermission:
		was, ok := s.Permission(c.Permission.User, c.Permission.Vhost)
		return ok && *was != c.Permission
	case *SetTopicPermission:
		_, ok := s.Permission(c.Permission.User, c.Permission.Vhost) // a topic permission can narrow the user's access to the virtual host
		return ok
	case *Import:
		cmds, err := c.decode()
		return err == nil && slices.ContainsFunc(cmds, s.MayRevoke)
	}
	return false
}

// MayRepeatRevocation reports whether a command overwrites an existing user or permission. Such a command may be the retry of a revocation
// that was already applied, for which MayRevoke returns false.
func (s *State) MayRepeatRevocation(cmd Command) (set bool) {
	switch c := cmd.(type) {
	case *PutUser:
		_, set = s.User(c.User.Name)
	case *SetUserTags:
		_, set = s.User(c.Name)
	case *SetPermission:
		_, set = s.Permission(c.Permission.User, c.Permission.Vhost)
	}
	return set
}

// lostATag reports whether one of the tags in was is missing from now.
func lostATag(now, was []string) bool {
	return slices.ContainsFunc(was, func(tag string) bool { return !slices.Contains(now, tag) })
}
