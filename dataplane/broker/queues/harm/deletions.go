package harm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge/federation"
	"warren/metadata/parameter"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file finds the queues that are deleted, and the shovels and federation links that end. A shovel or a link deletes its buffer only
// after the change, so both states still have the buffer, and its deletion is derived from the end of its shovel or link.

// findDeletions finds the deleted queues that have messages or consumers, and the buffers of the deleted shovels.
func (c *comparison) findDeletions() {
	destroyed := map[uint64]bool{}
	if all := c.after.DestroyedQueues(); !slices.Equal(all, c.before.DestroyedQueues()) {
		for _, id := range all {
			destroyed[id] = true
		}
	}
	for _, d := range c.diff.Queues {
		if d.After == nil {
			c.addDeletion(d.Before, info.Effect{Cause: causeChange}, !destroyed[d.Before.ID])
		}
	}
	for _, d := range c.diff.Parameters {
		if d.After == nil && d.Before.Component == parameter.ComponentShovel {
			c.findShovelBuffer(d.Before)
		}
	}
}

// addDeletion records the deletion of a queue, unless it is empty and unused. e has the cause and any detail. kept is false for a deletion for good.
func (c *comparison) addDeletion(q *state.Queue, e info.Effect, kept bool) {
	f := c.figuresOf(q)
	e.Kind, e.Verb = info.EffectDeletes, "delete"
	switch messages := messagesIn(q, c.nodes, f); {
	case messages != 0:
		if kept {
			e.Undo = undoOfDeletion(q, f)
		}
		if _, stays := c.after.Vhost(q.Vhost); !stays && e.Undo != "" {
			e.Undo = info.UndoUndeleteVHost
		}
		e.Lead = "together with"
		c.addForQueue(c.explainCount(e, q, f), q, messages)
	case f.Consumers > 0 && !state.IsBuffer(q.Name): // a buffer's consumer is its own shovel or link
		e.Verb, e.Lead = "cancel", "the consumers of the deleted"
		c.addForQueue(e, q, 0)
	}
}

// undoOfDeletion says how the messages of a deleted queue can be brought back.
func undoOfDeletion(q *state.Queue, f info.Figures) info.Undo {
	onlyTransient := f.Known && f.Messages > 0 && f.MessagesPersistent == 0
	if !q.CanBeUndeleted() || onlyTransient {
		return ""
	}
	return info.UndoUndelete
}

// findShovelBuffer finds the messages in the buffer of a deleted shovel. Only a shovel from an exchange has a buffer, and a held one
// leaves its buffer alone.
func (c *comparison) findShovelBuffer(p *state.Parameter) {
	shovel, err := parameter.ParseShovel(p.Value)
	if err != nil || shovel.Source.Exchange == nil || p.Held {
		return
	}
	e := info.Effect{VHost: p.Vhost, ObjectType: "shovel", Cause: causeChange, Lead: "that wait at the source of"}
	c.addBufferDeletion(e, p.Name, shovel.Source.URIs, "/", func(q *state.Queue) bool {
		return hasBufferName(q, state.ShovelBuffer+p.Name+" -> ", ":"+p.Vhost)
	})
}

// hasBufferName reports whether a queue's name has a prefix and a suffix. A name that would be too long is shortened, and keeps only its beginning.
func hasBufferName(q *state.Queue, prefix, suffix string) bool {
	const surelyKept = 200
	if len(q.Name) > surelyKept {
		return strings.HasPrefix(q.Name, prefix[:min(len(prefix), surelyKept)])
	}
	return strings.HasPrefix(q.Name, prefix) && strings.HasSuffix(q.Name, suffix)
}

// addBufferDeletion records the deletion of the buffer at a source. A buffer in this cluster is counted. For one in another cluster, the
// effect is remote for the named object, with an unknown number of messages. vhost is the source's virtual host if its URI names none.
func (c *comparison) addBufferDeletion(remote info.Effect, name string, source []parameter.URI, vhost string, isBuffer func(*state.Queue) bool) {
	if len(source) == 0 || !source[0].IsLocal {
		remote.Kind, remote.Verb, remote.Remedy = info.EffectDeletes, "delete", "wait until the queue there is empty"
		c.add(remote, name, info.UnknownMessages)
		return
	}
	if source[0].HasVHost {
		vhost = cmp.Or(source[0].VHost, "/")
	}
	for _, q := range c.after.VhostQueues(vhost) {
		if isBuffer(q) && !c.deletedBuffers[q.ID] { // the present link and an earlier one may have the same buffer
			c.deletedBuffers[q.ID] = true
			c.addDeletion(q, info.Effect{Cause: remote.Cause}, true)
		}
	}
}

// findEndedLinks finds the federation links that end, and the buffers that they delete.
func (c *comparison) findEndedLinks() {
	if !c.mayEndLinks() {
		return
	}
	type identity struct {
		kind                  state.Kind
		vhost, name, upstream string
	}
	stays := map[identity]bool{}
	for _, l := range federation.DefinedLinks(c.after) {
		stays[identity{l.Kind, l.VHost, l.Name, l.Upstream.Name}] = true
	}
	for _, l := range federation.DefinedLinks(c.before) {
		if !stays[identity{l.Kind, l.VHost, l.Name, l.Upstream.Name}] {
			c.addEndedLink(l)
		}
	}
}

// mayEndLinks reports whether the change touches an upstream or a federated object. Listing the links means reading all queues and exchanges.
func (c *comparison) mayEndLinks() bool {
	federates := func(d policy.Definition) bool {
		_, named := d.Upstreams()
		return named
	}
	return slices.ContainsFunc(c.diff.Parameters, func(d state.Difference[state.Parameter]) bool {
		return d.Before != nil && strings.HasPrefix(d.Before.Component, parameter.ComponentUpstream) // also a set of upstreams
	}) || slices.ContainsFunc(c.diff.Exchanges, func(d state.Difference[state.Exchange]) bool {
		return d.Before != nil && federates(d.Before.Effective)
	}) || slices.ContainsFunc(c.queues, func(q *queueChange) bool { return federates(q.before.Effective) })
}

func (c *comparison) addEndedLink(l federation.Link) {
	e := info.Effect{
		Kind: info.EffectRoutes, VHost: l.VHost, ObjectType: string(l.Kind), Cause: causeChange, Verb: "end", Lead: "the federation of",
		Detail: fmt.Sprintf(" from upstream '%s'", l.Upstream.Name),
	}
	if l.Kind == state.KindQueue { // the link of a queue has no buffer
		was, _ := c.before.Queue(l.VHost, l.Name)
		if now, stays := c.after.QueueByID(was.ID); stays {
			cause, displaced := c.blamePolicies(l.VHost, policiesOfQueue(was), policiesOfQueue(now))
			e.Cause, e.Remedy = cause, repeatKeys("queue", displaced)
			c.add(e, l.Name, 0)
		}
		return
	}
	was, _ := c.before.Exchange(l.VHost, l.Name)
	if now, stays := c.after.Exchange(l.VHost, l.Name); stays {
		e.Cause, e.Remedy = c.blameExchangePolicies(was, now)
		c.add(e, l.Name, 0)
	}
	c.findLinkBuffer(l, e.Cause)
}

// findAbandonedBuffers finds the buffers of links that have ended earlier, and whose messages were still to arrive until this change.
func (c *comparison) findAbandonedBuffers() {
	if len(c.diff.Parameters)+len(c.diff.Policies)+len(c.diff.Exchanges) == 0 {
		return
	}
	for _, v := range c.before.Vhosts() {
		for _, p := range c.before.Parameters(v.Name) {
			if p.Component != parameter.ComponentUpstream {
				continue
			}
			for _, l := range federation.EndedLinks(c.before, p) {
				if l.KeepsBacklog(c.before) {
					c.findLinkBuffer(l, causeChange)
				}
			}
		}
	}
}

// findLinkBuffer finds the messages in the buffer of an exchange's ended link, unless they still arrive or the buffer stays.
func (c *comparison) findLinkBuffer(l federation.Link, cause string) {
	if l.Upstream.KeepQueue || l.Record.Held || l.KeepsBacklog(c.after) {
		return
	}
	e := info.Effect{VHost: l.VHost, ObjectType: "exchange", Cause: cause, Lead: fmt.Sprintf("that wait at upstream '%s' for", l.Upstream.Name)}
	c.addBufferDeletion(e, l.Name, l.Upstream.URIs, l.VHost, func(q *state.Queue) bool {
		isOwn := q.Vhost == l.VHost || strings.Contains(q.Name, ":"+l.VHost+":") // the name has the link's virtual host only if it differs
		return isOwn && hasBufferName(q, state.FederationBuffer+l.Source()+" -> ", "")
	})
}
