package rights

import (
	"context"
	"sync"
	"sync/atomic"

	"warren/dataplane/door"
	"warren/metadata/state"
)

// The permissions of a virtual host.
const (
	Configure = "configure"
	Write     = "write"
	Read      = "read"
)

// Metadata is where the cluster's own permissions are read.
type Metadata struct {
	View func(func(*state.State))
	// Version grows when users or permissions change. It may be nil for a principal that lives for one request.
	Version *atomic.Uint64
}

// Principal is a user who has logged in, or the broker itself. All methods may be called from any goroutine.
type Principal struct {
	user door.User
	tags []string
	meta Metadata

	mu     sync.Mutex
	stored *storedPermissions // a cache for the virtual host that was checked last
}

// New returns the principal of a login.
func New(user door.User, tags []string, meta Metadata) *Principal {
	return &Principal{user: user, tags: tags, meta: meta}
}

// User is the login as the AMQP server knows it.
func (p *Principal) User() door.User { return p.user }

// Tags are the user's tags.
func (p *Principal) Tags() []string { return p.tags }

// IsInternal reports whether the cluster's metadata hold the user's permissions. If not, a user of the cluster who has the same name is
// somebody else.
func (p *Principal) IsInternal() bool { return p.user.Rights == nil && !p.user.System }

// Check decides whether the principal may use a virtual host, a queue, an exchange, or a routing key with a topic exchange. The error is an
// *door.Error in RabbitMQ's words.
func (p *Principal) Check(q door.PermissionQuery) error {
	q.ClientID = p.user.ClientID
	switch {
	case q.Kind == door.KindVHost:
		q.Address = p.user.Address
	case q.Kind == door.KindExchange && q.Name == "":
		q.Name = "amq.default"
	}
	if p.allows(q) {
		return p.checkInternalQueue(q)
	}
	switch q.Kind {
	case door.KindVHost:
		return door.Errorf(door.NotAllowed, "access to vhost '%s' refused for user '%s'", q.VHost, p.user.Name)
	case door.KindTopic:
		return door.Errorf(door.AccessRefused, "%s access to topic '%s' in exchange '%s' in vhost '%s' refused for user '%s'",
			q.Permission, q.RoutingKey, q.Name, q.VHost, p.user.Name)
	}
	return door.Errorf(door.AccessRefused, "%s access to %s '%s' in vhost '%s' refused for user '%s'",
		q.Permission, q.Kind, q.Name, q.VHost, p.user.Name)
}

// MayEnter is Check for a virtual host.
func (p *Principal) MayEnter(vhost string) bool {
	return p.Check(door.PermissionQuery{Kind: door.KindVHost, VHost: vhost}) == nil
}

// MayConfigureSomething reports whether the user may enter a virtual host, and may be able to declare something there. Only the
// permissions of the cluster's own users are known to allow no name at all.
func (p *Principal) MayConfigureSomething(vhost string) bool {
	if !p.IsInternal() {
		return p.MayEnter(vhost)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	configure := p.permissionsIn(vhost).resources[Configure]
	return configure != nil && configure.text != "" && configure.text != "^$"
}

func (p *Principal) allows(q door.PermissionQuery) bool {
	if !p.IsInternal() {
		return p.user.System || p.user.Rights.Allows(q) && !p.user.Ended() // the login may end while an external service is being asked
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.permissionsIn(q.VHost).allows(q)
}

// RestrictsTopics reports whether Check could refuse any routing key for an exchange. If not, a publish need not decode its headers for
// further keys.
func (p *Principal) RestrictsTopics(vhost, exchange string) bool {
	if !p.IsInternal() {
		return !p.user.System
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.permissionsIn(vhost).topics[exchange] != nil
}

// permissionsIn returns the current permissions in a virtual host. The caller holds mu.
func (p *Principal) permissionsIn(vhost string) *storedPermissions {
	var version uint64
	if p.meta.Version != nil {
		version = p.meta.Version.Load()
	}
	if p.stored == nil || p.stored.version != version || p.stored.vhost != vhost {
		p.stored = loadPermissions(p.meta, p.user, vhost, version)
	}
	return p.stored
}

type contextKey struct{}

// NewContext returns a context in which the principal acts.
func NewContext(ctx context.Context, p *Principal) context.Context {
	return context.WithValue(ctx, contextKey{}, p)
}

// FromContext returns the principal that acts in a context. It returns nil for the command-line tools, which have the cluster's cookie and
// may therefore do everything.
func FromContext(ctx context.Context) *Principal {
	p, _ := ctx.Value(contextKey{}).(*Principal)
	return p
}
