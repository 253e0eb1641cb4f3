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

// asked is a service that others than this process run: it may be slow, or down, and holds up nobody who does not need it.
type asked struct {
	name    string
	log     *slog.Logger
	service service
	memory  *memory
	places  chan struct{}
	watch   *watch
	grace   time.Duration // see config.Auth.OutageGrace
}

// turn waits for a place among those who ask the service.
func (a *asked) turn(ctx context.Context) (done func(), ok bool) {
	select {
	case a.places <- struct{}{}:
		return func() { <-a.places }, true
	case <-ctx.Done():
		return nil, false
	}
}

// logIn asks the service, unless it has accepted the same login a moment ago; nil: refused.
func (a *asked) logIn(ctx context.Context, name, password string, from Device) *Account {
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
	if who != nil && who.Pass == nil { // what expires is checked each time, which asks nobody
		a.memory.put(key, who, era)
	}
	return who
}

// note tells the watch how a question went. Tokens are checked by the node, so most say nothing about their issuer.
func (a *asked) note(began time.Time, err error) {
	if a.name != config.BackendOAuth2 || errors.Is(err, oauthtoken.ErrKeys) {
		a.watch.note(began, err)
	}
}
