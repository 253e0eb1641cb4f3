package session

import (
	"strings"
	"sync"

	"warren/dataplane/amqp"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// access answers what a user may do in a vhost. Answers are remembered until users or permissions change.
type access struct {
	service     *Service
	user, vhost string
	everything  bool // the broker itself
	// rights says it all, if it is not nil: the user's permissions are not in the metadata.
	rights amqp.Rights

	mu      sync.Mutex
	version uint64
	known   map[accessKey]bool
	// topicRules are the user's topic permissions in the vhost by exchange; most users have none.
	topicRules map[string]*topicRule
}

type accessKey struct {
	act  string
	name string
}

// topicRule is a topic permission. Patterns that do not compile match nothing.
type topicRule struct{ write, read *policy.Matcher }

// maxKnownAccess bounds the answers remembered for one connection.
const maxKnownAccess = 1024

func newAccess(s *Service, user amqp.User, vhost string) *access {
	return &access{service: s, user: user.Name, vhost: vhost, everything: user.System, rights: user.Rights, known: map[accessKey]bool{}}
}

// configure and read are about queues; see exchange.
func (a *access) configure(name string) error { return a.check("configure", state.KindQueue, name) }
func (a *access) read(name string) error      { return a.check("read", state.KindQueue, name) }

// exchange is what a user may do with an exchange: act is configure, write or read.
func (a *access) exchange(act, name string) error {
	return a.check(act, state.KindExchange, exchangeName(name))
}

// targets says whether the user may declare a queue or an exchange whose messages go on to another exchange: that needs permission to read the
// one and to write to the other. A target that is no name is none.
func (a *access) targets(kind state.Kind, name string, to any) error {
	x, ok := to.(string)
	if !ok {
		return nil
	}
	if err := a.check("read", kind, name); err != nil {
		return err
	}
	return a.exchange("write", x)
}

func (a *access) check(act string, kind state.Kind, name string) error {
	if a.everything || a.allowed(act, kind, name) {
		return nil
	}
	return amqp.Errorf(amqp.AccessRefused, "access to %s '%s' in vhost '%s' refused for user '%s'", kind, name, a.vhost, a.user)
}

func (a *access) allowed(act string, kind state.Kind, name string) bool {
	if a.rights != nil {
		return a.rights.Allows(amqp.Question{Kind: string(kind), VHost: a.vhost, Permission: act, Name: name})
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refresh()
	key := accessKey{act, name}
	allowed, ok := a.known[key]
	if !ok {
		allowed = a.look(act, name)
		a.known[key] = allowed
	}
	return allowed
}

// refresh forgets answers that may be out of date; the caller holds mu.
func (a *access) refresh() {
	v := a.service.users.Load()
	if v == a.version && len(a.known) < maxKnownAccess {
		return
	}
	a.version, a.known, a.topicRules = v, map[accessKey]bool{}, nil
	var mine []*state.TopicPermission
	a.service.cfg.Node.View(func(s *state.State) { mine = s.UserTopics(a.vhost, a.user) })
	for _, p := range mine {
		if a.topicRules == nil {
			a.topicRules = map[string]*topicRule{}
		}
		a.topicRules[p.Exchange] = &topicRule{a.topicMatcher(p.Write), a.topicMatcher(p.Read)}
	}
}

// topicMatcher compiles a pattern in which {username} and {vhost} stand for the connection's.
func (a *access) topicMatcher(pattern string) *policy.Matcher {
	pattern = strings.NewReplacer("{username}", a.user, "{vhost}", a.vhost).Replace(pattern)
	m, err := policy.NewMatcher(pattern)
	if err != nil {
		return nil
	}
	return m
}

func (a *access) look(act, name string) bool {
	var p *state.Permission
	a.service.cfg.Node.View(func(s *state.State) { p, _ = s.Permission(a.user, a.vhost) })
	if p == nil {
		return false
	}
	pattern := map[string]string{"configure": p.Configure, "write": p.Write, "read": p.Read}[act]
	switch pattern {
	case ".*":
		return true
	case "", "^$":
		return name == ""
	}
	m, err := policy.NewMatcher(pattern)
	if err != nil {
		return false
	}
	ok, err := m.Match(name)
	return ok && err == nil
}

// topics is whether the user may publish a message with its routing keys: its own, and those in the headers CC and BCC.
func (a *access) topics(m *message.Message) error {
	if err := a.topic("write", m.Exchange, m.RoutingKey); err != nil || !a.restricted(m.Exchange) {
		return err
	}
	cc, bcc, err := amqp.ExtraKeys(m.Properties)
	if err != nil {
		return err
	}
	for _, key := range append(cc, bcc...) {
		if err := a.topic("write", m.Exchange, key); err != nil {
			return err
		}
	}
	return nil
}

// restricted tells whether the routing keys that the user may use with the exchange can be limited.
func (a *access) restricted(exchange string) bool {
	if a.rights != nil {
		return true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.topicRules[exchange] != nil
}

// topic is whether the user may use a routing key with an exchange, which matters for topic exchanges only: act is write for a
// publish, read for a binding. Access to the exchange itself was checked just before, and has brought the rules up to date.
func (a *access) topic(act, name, routingKey string) error {
	if name == "" {
		return nil
	}
	if a.rights != nil {
		if x, _ := a.service.cfg.Routes.Exchange(a.vhost, name); x.Type != exchange.Topic ||
			a.rights.Allows(amqp.Question{Kind: amqp.KindTopic, VHost: a.vhost, Permission: act, Name: name, RoutingKey: routingKey}) {
			return nil
		}
		return a.topicRefused(name, routingKey)
	}
	a.mu.Lock()
	rule := a.topicRules[name]
	a.mu.Unlock()
	if rule == nil {
		return nil
	}
	if x, _ := a.service.cfg.Routes.Exchange(a.vhost, name); x.Type != exchange.Topic {
		return nil
	}
	m := rule.write
	if act == "read" {
		m = rule.read
	}
	if m != nil {
		if ok, err := m.Match(routingKey); ok && err == nil {
			return nil
		}
	}
	return a.topicRefused(name, routingKey)
}

func (a *access) topicRefused(name, routingKey string) error {
	return amqp.Errorf(amqp.AccessRefused, "access to topic '%s' in exchange '%s' in vhost '%s' refused for user '%s'",
		routingKey, name, a.vhost, a.user)
}

func exchangeName(name string) string {
	if name == "" {
		return "amq.default"
	}
	return name
}
