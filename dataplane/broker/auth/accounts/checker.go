package accounts

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"

	"warren/dataplane/broker/config"
	"warren/metadata/state"
)

// Checker checks logins. All methods may be called from any goroutine.
type Checker struct {
	log         *slog.Logger
	find        func(name string) *state.User
	backends    []config.AuthBackend
	services    map[string]*askedService // the external services (LDAP, HTTP, OAuth 2), by backend name
	revocations revocations              // the users whose logins were revoked
	approvals   *approvals               // the cache of what the external services have recently allowed
}

// New makes a checker. find returns a user of the cluster, or nil. Error: a file that the configuration names cannot be used.
func New(cfg config.Auth, find func(name string) *state.User, log *slog.Logger) (*Checker, error) {
	c := &Checker{log: log, find: find, backends: cfg.Backends, services: map[string]*askedService{}}
	approvals, err := newApprovals(cfg.CacheTTL)
	if err != nil {
		return nil, err
	}
	c.approvals = approvals
	for _, b := range cfg.Backends {
		for _, name := range []string{b.Authn, b.Authz} {
			if name == config.BackendInternal || c.services[name] != nil {
				continue
			}
			a := &askedService{
				name: name, log: log, approvals: approvals, slots: make(chan struct{}, maxRequests), watch: newWatch(), grace: cfg.OutageGrace,
			}
			if a.service, err = newService(name, cfg, a); err != nil {
				return nil, err
			}
			c.services[name] = a
		}
	}
	return c, nil
}

func newService(name string, cfg config.Auth, a *askedService) (service, error) {
	switch name {
	case config.BackendLDAP:
		return newDirectory(cfg.LDAP, a)
	case config.BackendHTTP:
		return newHTTPBackend(cfg, a)
	case config.BackendOAuth2:
		return newIssuer(cfg.OAuth2, a.log)
	}
	return nil, fmt.Errorf("auth_backends: unknown backend %q", name)
}

// LogIn checks a name and a password, and returns the account, or nil if the login is refused. If the password is an access token, the
// token names the user. A service's reason for a refusal is logged, unless it is just a wrong password. LogIn returns within ten seconds.
func (c *Checker) LogIn(ctx context.Context, name, password string) *Account {
	return c.LogInFrom(ctx, name, password, Device{})
}

// LogInFrom is LogIn with the details that a client of MQTT or STOMP provides.
func (c *Checker) LogInFrom(ctx context.Context, name, password string, from Device) *Account {
	if password == "" { // LDAP directories treat an empty password as an anonymous login
		return nil
	}
	return c.firstAccepting(ctx, name, password, from)
}

// LogInByCertificate is LogIn for the user whom a client's certificate names. The services are asked without a password.
func (c *Checker) LogInByCertificate(ctx context.Context, name string) *Account {
	return c.firstAccepting(ctx, name, "", Device{})
}

// firstAccepting tries the entries of auth_backends in order, and returns the account from the first that accepts the login, or nil.
func (c *Checker) firstAccepting(ctx context.Context, name, password string, from Device) *Account {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	// The mark is taken before the password is checked, so that a revocation during the check ends this login too.
	mark := c.revocations.mark()
	for _, b := range c.backends {
		if a := c.logInWithEntry(ctx, b, name, password, from); a != nil {
			l := &login{revocations: &c.revocations, user: a.Name, mark: mark, tags: a.sources}
			if ignoresSpelling(b) { // as with LDAP, so a revocation must match other spellings of the name
				l.inDirectory = directoryName(a.Name)
			}
			if b.Authn == config.BackendInternal || b.Authz == config.BackendInternal {
				l.findUser = c.find
			}
			a.login = l
			return a
		}
	}
	return nil
}

// logInWithEntry logs a user in with one entry of auth_backends. If different services authenticate and authorise, the user gets the tags of both. As
// in RabbitMQ, an HTTP service that only authorises adds no tags.
func (c *Checker) logInWithEntry(ctx context.Context, b config.AuthBackend, name, password string, from Device) *Account {
	who := c.ask(ctx, b.Authn, name, password, from)
	if who == nil || b.Authz == b.Authn {
		return who
	}
	if b.Authz == config.BackendInternal {
		password = ""
	}
	granted := c.ask(ctx, b.Authz, who.Name, password, from)
	if granted == nil {
		if b.Authz == config.BackendInternal {
			c.log.Warn("login refused: the password is right, but the cluster has no such user; add the user with add_user and set_permissions",
				"service", b.Authn, "user", who.Name)
		}
		return nil
	}
	// Credential is a credential that expires, such as a token. The sources say where the user's current tags are looked up later.
	both := &Account{Name: who.Name, Tags: slices.Concat(who.Tags, granted.Tags), Rights: granted.Rights, Credential: cmp.Or(who.Credential, granted.Credential)}
	both.sources = slices.Concat(who.sources, granted.sources)
	if w, ok := c.serviceOf(b.Authz).(*httpBackend); ok {
		both.Tags, both.sources, both.Rights = who.Tags, who.sources, w.rights(who.Name, who.Tags)
	}
	return both
}

// ask logs a user in with one backend, and returns nil if that refuses. With an empty password, the internal backend only looks the user
// up, since a certificate or another backend has authenticated the user.
func (c *Checker) ask(ctx context.Context, backend, name, password string, from Device) *Account {
	if backend != config.BackendInternal {
		shared := c.services[backend].logIn(ctx, name, password, from) // the cache shares this account with other logins
		if shared == nil {
			return nil
		}
		own := *shared
		own.sources = []tagSource{externalTags(shared)}
		if r, ok := shared.Rights.(*serviceRights); ok {
			own.Rights = r.forLogin()
		}
		return &own
	}
	user := c.find(name)
	if user == nil || password != "" && !user.CheckPassword(password) {
		return nil
	}
	return &Account{Name: user.Name, Tags: user.Tags, sources: []tagSource{c.storedTags(user.Name)}}
}

// serviceOf returns the external service of a backend, or nil for the cluster's own users.
func (c *Checker) serviceOf(backend string) service {
	if a := c.services[backend]; a != nil {
		return a.service
	}
	return nil
}
