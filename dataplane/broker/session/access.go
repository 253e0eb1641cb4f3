package session

import (
	"maps"
	"slices"

	"warren/dataplane/broker/rights"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/metadata/state"
)

// access turns the operations of a connection into questions for its principal.
type access struct {
	service   *Service
	principal *rights.Principal
	vhost     string
}

// enter is for what needs no permission but one of any kind in the virtual host: passive declarations and direct
// replies. Other services are asked that at the login only, but a token may be renewed with fewer scopes.
func (a *access) enter() error {
	if !a.principal.Internal() && a.principal.User().Pass == nil || a.principal.MayEnter(a.vhost) {
		return nil
	}
	return door.Errorf(door.AccessRefused, "access to vhost '%s' refused for user '%s'", a.vhost, a.principal.User().Name)
}

// configure and read are about queues; see exchange.
func (a *access) configure(name string) error {
	return a.check(rights.Configure, state.KindQueue, name)
}
func (a *access) read(name string) error { return a.check(rights.Read, state.KindQueue, name) }

// exchange is what a user may do with an exchange: act is configure, write or read.
func (a *access) exchange(act, name string) error { return a.check(act, state.KindExchange, name) }

// targets says whether the user may declare a queue or an exchange whose messages go on to another exchange: that needs permission to read the
// one and to write to the other. A target that is no name is none.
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

func (a *access) check(act string, kind state.Kind, name string) error {
	return a.principal.Check(door.Question{Kind: string(kind), VHost: a.vhost, Permission: act, Name: name})
}

// publish is whether the user may publish a message.
func (a *access) publish(m *message.Message) error {
	if err := a.exchange(rights.Write, m.Exchange); err != nil {
		return err
	}
	if err := a.buffer(m); err != nil {
		return err
	}
	return a.topics(m)
}

// MayPublish refuses a message for which a channel of the principal would lack a right.
func (s *Service) MayPublish(p *rights.Principal, vhost string, m *message.Message) error {
	return (&access{service: s, principal: p, vhost: vhost}).publish(m)
}

// buffer is whether the user may publish to a shovel's or link's queue by its name. The message goes on as if it had come
// from the queue's exchange, so that needs the right to publish there.
func (a *access) buffer(m *message.Message) error {
	if m.Exchange != "" || !state.IsBuffer(m.RoutingKey) {
		return nil
	}
	for _, source := range a.principal.SourcesOf(a.vhost, m.RoutingKey) {
		if err := a.exchange(rights.Write, source); err != nil {
			return err
		}
		if err := a.topic(rights.Write, source, m.RoutingKey); err != nil {
			return err
		}
	}
	return nil
}

// topics is whether the user may publish a message with its routing keys: its own, and those in the headers CC and BCC.
func (a *access) topics(m *message.Message) error {
	if !a.restricted(m.Exchange) {
		return nil
	}
	if err := a.routingKey(rights.Write, m.Exchange, m.RoutingKey); err != nil {
		return err
	}
	cc, bcc, err := door.ExtraKeys(m.Properties)
	if err != nil {
		return err
	}
	for _, key := range append(cc, bcc...) {
		if err := a.routingKey(rights.Write, m.Exchange, key); err != nil {
			return err
		}
	}
	return nil
}

// topic is whether the user may use a routing key with an exchange: act is write for a publish, read for a binding.
func (a *access) topic(act, name, key string) error {
	if !a.restricted(name) {
		return nil
	}
	return a.routingKey(act, name, key)
}

// restricted tells whether the routing keys that the user may use with the exchange can be limited. Only those of topic exchanges can.
func (a *access) restricted(name string) bool {
	if name == "" || !a.principal.RestrictsTopics(a.vhost, name) {
		return false
	}
	x, _ := a.service.cfg.Routes.Exchange(a.vhost, name)
	return x.Type == exchange.Topic
}

func (a *access) routingKey(act, name, key string) error {
	return a.principal.Check(door.Question{Kind: door.KindTopic, VHost: a.vhost, Permission: act, Name: name, RoutingKey: key})
}

// CheckConsumers closes the channels that consume from a queue which the user may no longer read, and gives up the
// operations that wait for such a queue. Other operations ask for their permission each time.
func (s *Session) CheckConsumers() {
	s.checkConsumers(func(string) bool { return true })
	if err := s.access.enter(); err != nil {
		for _, c := range s.openChannels() {
			if c.replies.end("") {
				c.sink.Fail(err)
			}
		}
	}
}

func (s *Session) openChannels() []*channel {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.channels))
}

// CheckConsumersOf is CheckConsumers for one queue.
func (s *Session) CheckConsumersOf(queue string) {
	s.checkConsumers(func(name string) bool { return name == queue })
}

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
