package accounts

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"warren/dataplane/broker/config"
	"warren/metadata/state"
)

// Checker checks logins. All methods may be called from any goroutine.
type Checker struct {
	log      *slog.Logger
	find     func(name string) *state.User
	backends []config.AuthBackend
	services map[string]*asked
}

// New makes a checker. find returns a user of the cluster, or nil. Error: a file that the configuration names cannot be used.
func New(cfg config.Auth, find func(name string) *state.User, log *slog.Logger) (*Checker, error) {
	c := &Checker{log: log, find: find, backends: cfg.Backends, services: map[string]*asked{}}
	memory, err := newMemory(cfg.CacheTTL)
	if err != nil {
		return nil, err
	}
	for _, b := range cfg.Backends {
		for _, name := range []string{b.Authn, b.Authz} {
			if name == config.BackendInternal || c.services[name] != nil {
				continue
			}
			a := &asked{name: name, log: log, memory: memory, places: make(chan struct{}, maxAsking)}
			if a.service, err = newService(name, cfg, a); err != nil {
				return nil, err
			}
			c.services[name] = a
		}
	}
	return c, nil
}

func newService(name string, cfg config.Auth, a *asked) (service, error) {
	switch name {
	case config.BackendLDAP:
		return newDirectory(cfg.LDAP)
	case config.BackendHTTP:
		return newWeb(cfg.HTTP, a), nil
	case config.BackendOAuth2:
		return newIssuer(cfg.OAuth2, a.log)
	}
	return nil, fmt.Errorf("auth_backends: unknown backend %q", name)
}

// LogIn returns the user whose password it is; nil: nobody's. An access token names the user itself. The log says why a service refused a
// login, if it is not just a wrong password. LogIn returns within ten seconds.
func (c *Checker) LogIn(ctx context.Context, name, password string) *Account {
	if password == "" { // directories take an empty password for an anonymous login
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	for _, b := range c.backends {
		if a := c.try(ctx, b, name, password); a != nil {
			return a
		}
	}
	return nil
}

// Certified returns the user whom a client's certificate names, who must be one of the cluster; nil: there is none.
func (c *Checker) Certified(name string) *Account {
	if user := c.find(name); user != nil {
		return &Account{Name: user.Name, Tags: user.Tags}
	}
	return nil
}

// try logs a user in with one entry of auth_backends. If another service than the one that knows the password says what the user may do,
// the user has the tags of both.
func (c *Checker) try(ctx context.Context, b config.AuthBackend, name, password string) *Account {
	var who *Account
	if b.Authn == config.BackendInternal {
		user := c.find(name)
		if user == nil || !user.CheckPassword(password) {
			return nil
		}
		who = &Account{Name: user.Name}
	} else if who = c.services[b.Authn].logIn(ctx, name, password); who == nil {
		return nil
	}
	if b.Authz == b.Authn && b.Authn != config.BackendInternal {
		return who
	}
	var granted *Account
	if b.Authz == config.BackendInternal {
		if granted = c.Certified(who.Name); granted == nil {
			c.log.Warn("login refused: the password is right, but the cluster has no such user; add the user with add_user and set_permissions",
				"service", b.Authn, "user", who.Name)
			return nil
		}
	} else if granted = c.services[b.Authz].logIn(ctx, who.Name, password); granted == nil {
		return nil
	}
	both := &Account{Name: who.Name, Tags: slices.Concat(who.Tags, granted.Tags), Rights: granted.Rights, Pass: who.Pass}
	if both.Pass == nil {
		both.Pass = granted.Pass
	}
	return both
}
