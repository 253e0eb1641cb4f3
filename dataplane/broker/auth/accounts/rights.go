package accounts

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"warren/dataplane/door"
)

// This file uses two caches. A grant is a permission that one login was given, and is kept in serviceRights.answers. An approval is a
// recent answer of the service, which all logins of the node share. Only a grant is extended during an outage of the service.

// renewalPause is the minimum time for which a grant is extended after the service has failed to renew it, before the service is asked
// again.
const renewalPause = time.Second

var errTooManyRequests = errors.New("too many requests are waiting for it")

// serviceRights checks the permissions of one login with an external service (LDAP or HTTP). Granted permissions are cached. While the
// service does not answer, they stay valid until the grace period is over.
type serviceRights struct {
	askedService *askedService // the service, with its approvals and the watch on its outages
	name         string
	// identity is what else the service's answers depend on, besides the name.
	identity string
	// decide asks the service. It returns an error if the service has not answered, and false without an error for a refusal.
	decide  func(context.Context, door.PermissionQuery) (bool, error)
	answers answers
	onLoss  atomic.Pointer[func(door.PermissionQuery)]
}

// OnPermissionLoss has f called when a login loses a permission that a service had granted it. f must not wait.
func OnPermissionLoss(user door.User, f func(door.PermissionQuery)) {
	if r, ok := user.Rights.(*serviceRights); ok {
		r.onLoss.Store(&f)
	}
}

// withdraw ends a grant, if there is one.
func (r *serviceRights) withdraw(q door.PermissionQuery) {
	if onLoss := r.onLoss.Load(); r.answers.drop(q) && onLoss != nil {
		(*onLoss)(q)
	}
}

// forLogin returns rights without grants, so that a new login gets only what the node's cache holds.
func (r *serviceRights) forLogin() *serviceRights {
	return &serviceRights{askedService: r.askedService, name: r.name, identity: r.identity, decide: r.decide}
}

// Allows implements door.Rights.
func (r *serviceRights) Allows(q door.PermissionQuery) bool {
	g, granted := r.answers.get(q)
	if time.Now().Before(g.until) {
		return true
	}
	a := r.askedService
	key := a.approvals.key(a.name, "permission", r.name, r.identity, q.Kind, q.VHost, q.Permission, q.Name, q.RoutingKey,
		q.Address, q.ClientID)
	if known, until := a.approvals.get(key); known != nil {
		r.answers.add(q, until)
		return true
	}
	// An expired grant may be extended only if there is a grace period, and no login was refused this permission since the grant was given.
	// If a request would probably hang, the grant is extended without asking.
	granted = granted && a.grace > 0 && !a.approvals.refusedSince(key, g.given)
	if granted && a.watch.hangs() && r.extendGrant(q, g, nil, renewalPause) {
		return true
	}
	// The era changes whenever approvals are forgotten, and the answer to a request from an earlier era is not cached.
	era, began := a.approvals.currentEra(), time.Now()
	allowed, err := r.ask(q)
	switch {
	case err == nil && allowed:
		r.answers.add(q, a.approvals.put(key, &Account{Name: r.name}, era))
		return true
	case err == nil:
		a.approvals.refuse(key)
		r.withdraw(q)
		return false
	// a pause longer than the request keeps the client from waiting all the time
	case granted && r.extendGrant(q, g, err, max(renewalPause, 4*time.Since(began))):
		return true
	}
	r.withdraw(q)
	message := "permission refused: the authorisation service is unavailable"
	if errors.As(err, new(*staleBindError)) {
		message = "permission refused: the directory no longer accepts the password with which the client has logged in"
	}
	a.log.Warn(message, "service", a.name, "user", r.name,
		"vhost", q.VHost, "permission", q.Permission, "kind", q.Kind, "name", q.Name, "error", err)
	return false
}

// extendGrant keeps a grant that the service has failed to renew, and reports whether the grace period allows that.
func (r *serviceRights) extendGrant(q door.PermissionQuery, g grant, failure error, pause time.Duration) bool {
	now := time.Now()
	// The grace period counts from the beginning of the outage or, if the directory rejects the password of the login (staleBindError),
	// from the first rejection.
	g.unanswered = r.askedService.watch.unansweredSince(g.unanswered)
	if stale := new(staleBindError); errors.As(failure, &stale) {
		g.unanswered = stale.since
	}
	left := g.unanswered.Add(r.askedService.grace).Sub(now)
	g.until = now.Add(min(left, pause))
	r.answers.put(q, g)
	return left > 0
}

// ask asks the service. The request is not cancelled if the client disconnects, because the service's connection would be waited for in any
// case.
func (r *serviceRights) ask(q door.PermissionQuery) (bool, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	done, ok := r.askedService.acquireSlot(ctx)
	if !ok {
		return false, errTooManyRequests
	}
	defer done()
	began := time.Now()
	ok, err := r.decide(ctx, q)
	if !errors.As(err, new(*staleBindError)) { // a stale password is a fault of one login, not of the service
		r.askedService.note(began, err)
	}
	return ok, err
}

// clientIDVariable is the name under which RabbitMQ gives a service the client identifier of a question.
func clientIDVariable(q door.PermissionQuery) string {
	if q.Kind == door.KindTopic {
		return "variable_map.client_id"
	}
	return "client_id"
}
