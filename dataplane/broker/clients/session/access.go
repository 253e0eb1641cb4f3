package session

import (
	"maps"
	"slices"

	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/metadata/state"
)

// access checks the permissions of one connection's user in its virtual host. Each check returns nil, or the refusal for the
// client.
type access struct {
	service   *Service
	principal *rights.Principal
	vhost     string
}

// checkVHost checks that the user may still use the virtual host at all, which is enough for passive declarations and direct replies. For a user
// of an external service, the decision made at login remains valid, unless the user has a token, which may have been renewed with fewer
// scopes.
func (a *access) checkVHost() error {
	decidedAtLogin := !a.principal.IsInternal() && a.principal.User().Credential == nil // Credential is the user's token
	if decidedAtLogin || a.principal.MayEnter(a.vhost) {
		return nil
	}
	return door.Errorf(door.AccessRefused, "access to vhost '%s' refused for user '%s'", a.vhost, a.principal.User().Name)
}

// checkConfigure checks the permission to declare or delete a queue.
func (a *access) checkConfigure(name string) error {
	return a.check(rights.Configure, state.KindQueue, name)
}

// read checks the permission to take messages from a queue.
func (a *access) read(name string) error { return a.check(rights.Read, state.KindQueue, name) }

// checkAnyPermission checks that the user may configure, write to or read a queue.
func (a *access) checkAnyPermission(name string) error {
	if a.checkConfigure(name) == nil || a.check(rights.Write, state.KindQueue, name) == nil {
		return nil
	}
	return a.read(name)
}

// binding checks the permissions to add, remove or look up a binding whose destination is of the given kind.
func (a *access) binding(b door.Binding, kind state.Kind) error {
	if err := a.check(rights.Write, kind, b.Destination); err != nil {
		return err
	}
	if err := a.exchange(rights.Read, b.Source); err != nil {
		return err
	}
	return a.checkTopic(rights.Read, b.Source, b.RoutingKey)
}

// exchange checks a permission on an exchange; act is configure, write or read.
func (a *access) exchange(act, name string) error { return a.check(act, state.KindExchange, name) }

// targets checks that the user may declare a queue or an exchange whose messages go on to the exchange to, as dead letters or
// through an alternate exchange. That needs the permission to read name and to write to that exchange. If to is no string, there
// is nothing to check.
func (a *access) targets(kind state.Kind, name string, to any) error {
	x, ok := to.(string)
	if !ok {
		return nil
	}
	if err := a.check(rights.Read, kind, name); err != nil {
		return err
	}
	return a.exchange(rights.Write, x)
}

// check checks the permission act on a queue or an exchange.
func (a *access) check(act string, kind state.Kind, name string) error {
	return a.principal.Check(door.PermissionQuery{Kind: string(kind), VHost: a.vhost, Permission: act, Name: name})
}

// publish checks all permissions that publishing m needs: on its exchange, on a shovel's or link's queue, and on its topics.
func (a *access) publish(m *message.Message) error {
	if err := a.exchange(rights.Write, m.Exchange); err != nil {
		return err
	}
	if err := a.checkBridgeQueue(m); err != nil {
		return err
	}
	return a.checkAllTopics(m)
}

// MayPublish returns a refusal if the principal lacks a permission that publishing m on a channel would need.
func (s *Service) MayPublish(p *rights.Principal, vhost string, m *message.Message) error {
	return (&access{service: s, principal: p, vhost: vhost}).publish(m)
}

// checkBridgeQueue checks a publish that names the internal queue of a shovel or federation link through the default exchange. The message
// goes on as if it had come from the exchanges that feed that queue, so the user needs the right to publish to each of them.
func (a *access) checkBridgeQueue(m *message.Message) error {
	if m.Exchange != "" || !state.IsBuffer(m.RoutingKey) {
		return nil
	}
	for _, source := range a.principal.SourcesOf(a.vhost, m.RoutingKey) {
		if err := a.exchange(rights.Write, source); err != nil {
			return err
		}
		if err := a.checkTopic(rights.Write, source, m.RoutingKey); err != nil {
			return err
		}
	}
	return nil
}

// checkAllTopics checks the topic permissions for all routing keys of a message: its own, and those in the headers CC and BCC.
func (a *access) checkAllTopics(m *message.Message) error {
	q, restricted := a.topicQuestion(rights.Write, m.Exchange, m.RoutingKey)
	if !restricted {
		return nil
	}
	if err := a.principal.Check(q); err != nil {
		return err
	}
	cc, bcc, err := door.ExtraKeys(m.Properties)
	if err != nil {
		return err
	}
	for _, key := range append(cc, bcc...) {
		q.RoutingKey = key
		if err := a.principal.Check(q); err != nil {
			return err
		}
	}
	return nil
}

// checkTopic checks the topic permission for a routing key, if the exchange has such permissions. act is write for a publish, and read
// for a binding.
func (a *access) checkTopic(act, name, key string) error {
	q, restricted := a.topicQuestion(act, name, key)
	if !restricted {
		return nil
	}
	return a.principal.Check(q)
}

// topicQuestion returns the question about a routing key, if topic permissions may limit the user's keys on the exchange. Only
// exchanges that route by topic have such limits.
func (a *access) topicQuestion(act, name, key string) (_ door.PermissionQuery, restricted bool) {
	if name == "" || !a.principal.RestrictsTopics(a.vhost, name) {
		return door.PermissionQuery{}, false
	}
	x, _ := a.service.cfg.Routes.Exchange(a.vhost, name)
	return door.PermissionQuery{
		Kind: door.KindTopic, VHost: a.vhost, Permission: act, Name: name, RoutingKey: key, Delayed: x.Type == exchange.Delayed,
	}, x.ByTopic
}

// CheckConsumers closes the channels that consume from a queue which the user may no longer read, and gives up the operations that wait for
// such a queue. If the user may no longer use the virtual host, it also closes the channels that consume direct replies. Other operations
// ask for their permission each time.
func (s *Session) CheckConsumers() {
	s.checkConsumers(func(string) bool { return true })
	if err := s.access.checkVHost(); err != nil {
		for _, c := range s.openChannels() {
			if c.replies.end("") { // closes all mailboxes for direct replies; true if there was one
				c.sink.Fail(err)
			}
		}
	}
}

// openChannels returns a snapshot of the session's channels.
func (s *Session) openChannels() []*channel {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.channels))
}

// CheckConsumersOf is CheckConsumers for one queue.
func (s *Session) CheckConsumersOf(queue string) {
	s.checkConsumers(func(name string) bool { return name == queue })
}

// checkConsumers checks the user's rights again on the queues that of selects. It gives up the waiting operations that are no
// longer allowed, and fails each channel that consumes from a queue which the user may not read.
func (s *Session) checkConsumers(of func(queue string) bool) {
	s.checkWaiting(of)
	for _, c := range s.openChannels() {
		c.mu.Lock()
		consumers := slices.Collect(maps.Values(c.consumers))
		c.mu.Unlock()
		for _, k := range consumers {
			if !of(k.Queue) {
				continue
			}
			if err := s.access.read(k.Queue); err != nil {
				s.service.cfg.Log.Warn("channel closed: its user has lost a permission", "vhost", s.info.VHost, "error", err)
				c.sink.Fail(err)
				break
			}
		}
	}
}
