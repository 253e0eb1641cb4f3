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

// askedService wraps an external authentication service with a cache, a limit on concurrent requests, and a health watch. If the service is slow
// or down, it delays only the logins that need it.
type askedService struct {
	name      string
	log       *slog.Logger
	service   service
	approvals *approvals    // the cache of accepted logins
	slots     chan struct{} // holds one element for each request under way
	watch     *watch
	grace     time.Duration // see config.Auth.OutageGrace
}

// acquireSlot waits for a free slot among the concurrent requests to the service. ok is false if ctx ends first.
func (a *askedService) acquireSlot(ctx context.Context) (done func(), ok bool) {
	select {
	case a.slots <- struct{}{}:
		return func() { <-a.slots }, true
	case <-ctx.Done():
		return nil, false
	}
}

// logIn asks the service, unless the cache shows that it has recently accepted the same login. It returns nil if the login is refused.
func (a *askedService) logIn(ctx context.Context, name, password string, from Device) *Account {
	key := a.approvals.key(a.name, name, password, from.ClientID, from.VHost)
	if known, _ := a.approvals.get(key); known != nil {
		return known
	}
	done, ok := a.acquireSlot(ctx)
	if !ok {
		a.log.Warn("login refused: too many requests are waiting for the authentication service", "service", a.name, "user", bounds.ClipLoginName(name))
		return nil
	}
	defer done()
	// The era grows whenever cached logins are forgotten. If that happens during the request, put does not cache the answer.
	era, began := a.approvals.currentEra(), time.Now()
	who, err := a.service.logIn(ctx, name, password, from)
	a.note(began, err)
	if err != nil {
		a.log.Warn("login refused by the authentication service", "service", a.name, "user", bounds.ClipLoginName(name), "error", err)
		return nil
	}
	if who != nil && who.Credential == nil { // tokens are not cached, because checking one needs no request
		a.approvals.put(key, who, era)
	}
	return who
}

// note reports the outcome of a request to the health watch. For OAuth 2 only a failure to fetch keys counts, because the node checks
// tokens itself.
func (a *askedService) note(began time.Time, err error) {
	if a.name != config.BackendOAuth2 || errors.Is(err, oauthtoken.ErrKeys) {
		a.watch.note(began, err)
	}
}
