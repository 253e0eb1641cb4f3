package accounts

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"warren/dataplane/broker/auth/oauthtoken"
	"warren/dataplane/broker/config"
	"warren/metadata/base/bounds"
)

// backend_TMP_SKIP wraps an external authentication service with a cache, a limit on concurrent requests, and a health watch. If the service is slow
// or down, it delays only the logins that need it.
type backend_TMP_SKIP struct {
	name    string
	log     *slog.Logger
	service service
	memory  *memory
	places  chan struct{}
	watch   *watch
	grace   time.Duration // see config.Auth.OutageGrace
}

// turn waits for a free slot among the concurrent requests to the service. ok is false if ctx ends first.
func (a *backend_TMP_SKIP) turn(ctx context.Context) (done func(), ok bool) {
	select {
	case a.places <- struct{}{}:
		return func() { <-a.places }, true
	case <-ctx.Done():
		return nil, false
	}
}

// logIn asks the service, unless the cache shows that it has recently accepted the same login. It returns nil if the login is refused.
func (a *backend_TMP_SKIP) logIn(ctx context.Context, name, password string, from Device) *Account {
	key := a.memory.key(a.name, name, password, from.ClientID, from.VHost)
	if known, _ := a.memory.get(key); known != nil {
		return known
	}
	done, ok := a.turn(ctx)
	if !ok {
		a.log.Warn("login refused: too many requests are waiting for the authentication service", "service", a.name, "user", bounds.LoginName(name))
		return nil
	}
	defer done()
	era, began := a.memory.presentEra(), time.Now()
	who, err := a.service.logIn(ctx, name, password, from)
	a.note(began, err)
	if err != nil {
		a.log.Warn("login refused by the authentication service", "service", a.name, "user", bounds.LoginName(name), "error", err)
		return nil
	}
	if who != nil && who.Pass == nil { // tokens are not cached, because checking one needs no request
		a.memory.put(key, who, era)
	}
	return who
}

// note reports the outcome of a request to the health watch. For OAuth 2 only a failure to fetch keys counts, because the node checks
// tokens itself.
func (a *backend_TMP_SKIP) note(began time.Time, err error) {
	if a.name != config.BackendOAuth2 || errors.Is(err, oauthtoken.ErrKeys) {
		a.watch.note(began, err)
	}
}
