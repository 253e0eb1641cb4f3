package accounts

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/go-ldap/ldap/v3"

	"warren/dataplane/amqp"
	"warren/dataplane/broker/config"
)

// How each kind of service is tried without a client.

const (
	// probeUser is the name in the questions that a service is asked on trial.
	probeUser = "warren-health-check"
	// failureCounts is how long a failed login speaks against an HTTP service that has never given a proper answer.
	failureCounts = time.Minute
	// refusedBindPause is the time between two binds with a password that was refused: directories lock accounts.
	refusedBindPause = time.Minute
)

func (i *issuer) probe(ctx context.Context, _ history) (Reach, error) {
	switch usable, some, err := i.verifier.Probe(ctx); {
	case usable:
		return Nobody, err
	case some:
		return SomeUsers, err
	default:
		return AllUsers, err
	}
}

// probe binds anonymously, which a directory may refuse: that is an answer, too. It binds with the node's own accounts
// only at first and after a failure.
func (d *directory) probe(ctx context.Context, clients history) (Reach, error) {
	if d.refusal != nil && time.Since(d.refused) < refusedBindPause {
		return AllUsers, d.refusal
	}
	s := &ldapSession{directory: d, ctx: ctx}
	defer s.close()
	if err := s.reach(); err != nil {
		return AllUsers, err
	}
	var own []config.LDAPBind
	looksUp := d.cfg.LookupAttribute != "" && (clients.failing || !d.tried)
	if looksUp {
		own = append(own, d.cfg.LookupBind)
	}
	if clients.failing && refusesBind(clients.failure) { // otherwise the queries may never need it
		own = append(own, d.cfg.OtherBind)
	}
	d.tried, d.refusal = true, nil
	for _, as := range own {
		if as.DN == "" {
			continue
		}
		if err := s.authenticateAs(as); err != nil {
			if refusesBind(err) {
				d.refusal, d.refused = err, time.Now()
			}
			return AllUsers, err
		}
	}
	if looksUp && !d.cfg.LookupBind.AsUser() {
		if err := s.lookUpOnTrial(); err != nil {
			return AllUsers, err
		}
	}
	if clients.failing && refusesPasswords(clients.failure) {
		if err := s.bindUser(d.nameOnTrial(), rand.Text()); refusesPasswords(err) {
			return AllUsers, err
		}
	}
	return Nobody, nil
}

// lookUpOnTrial fails if no user can be looked up. Some directories answer a search for a stranger with an error, so the base decides.
func (s *ldapSession) lookUpOnTrial() error {
	_, err := s.lookUp(s, s.cfg.LookupBind, userVariables(probeUser, ""))
	if err == nil {
		return nil
	}
	if _, unread := s.search(s.cfg.LookupBind, s.cfg.LookupBase, ldap.ScopeBaseObject, "(objectClass=*)", noAttributes); unread == nil {
		return nil
	}
	return err
}

// nameOnTrial is a name for a bind that is like those of the users, and belongs to nobody.
func (d *directory) nameOnTrial() string {
	if d.cfg.LookupAttribute != "" && !d.cfg.LookupBind.AsUser() {
		return "cn=" + probeUser + "," + d.cfg.LookupBase
	}
	return userVariables(probeUser, "").fillDN(cmp.Or(d.cfg.BindPattern, d.cfg.DNPattern))
}

// refusesPasswords says whether a directory takes nobody's password over this kind of connection.
func refusesPasswords(err error) bool {
	var answer *ldap.Error
	return errors.As(err, &answer) && ldap.IsErrorAnyOf(answer,
		ldap.LDAPResultConfidentialityRequired, ldap.LDAPResultStrongAuthRequired, ldap.LDAPResultAuthMethodNotSupported)
}

// reach connects to the first server that answers.
func (s *ldapSession) reach() error {
	var errs []error
	for _, server := range s.cfg.Servers {
		err := s.connect(server)
		if err == nil {
			if err = s.conn.UnauthenticatedBind(""); err == nil || declines(err) {
				return nil
			}
		}
		s.close()
		errs = append(errs, fmt.Errorf("LDAP server %s: %w", server, err))
	}
	return errors.Join(errs...)
}

// declines says whether an error is the answer of a directory that works.
func declines(err error) bool {
	var answer *ldap.Error
	return errors.As(err, &answer) && answer.ResultCode < ldap.ErrorNetwork &&
		!ldap.IsErrorAnyOf(answer, ldap.LDAPResultBusy, ldap.LDAPResultUnavailable)
}

// oddAnswer is an answer of an HTTP service that is neither allow nor deny.
type oddAnswer struct {
	path   string
	status int
}

func (e *oddAnswer) Error() string {
	if e.status == http.StatusOK || e.status == http.StatusCreated {
		return e.path + " answered neither allow nor deny"
	}
	return fmt.Sprintf("%s answered with status %d", e.path, e.status)
}

var (
	// statusesOfOutage are those with which a proxy or the service itself says that it is down.
	statusesOfOutage = []int{http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}
	// statusesOfRefusal are those that some services give instead of deny.
	statusesOfRefusal = []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests}
)

// probe sends OPTIONS, which is no attempt to log in. It asks about probeUser at first, to learn how the service treats
// strangers, and after a failure. A service that answers strangers with an error is not down for that, or anybody could
// take the node out of service with a wrong name.
func (w *web) probe(ctx context.Context, clients history) (Reach, error) {
	if w.tried && !clients.failing && w.reachable(ctx) {
		return Nobody, nil
	}
	err := w.askOnTrial(ctx)
	var odd *oddAnswer
	if err != nil && (!errors.As(err, &odd) || slices.Contains(statusesOfOutage, odd.status)) {
		return AllUsers, err
	}
	w.tried = true
	switch {
	case err == nil || slices.Contains(statusesOfRefusal, odd.status):
		w.answersStrangers = true
	case w.answersStrangers, !clients.answered && time.Since(clients.failed) < failureCounts:
		return AllUsers, err
	}
	return Nobody, nil
}

func (w *web) askOnTrial(ctx context.Context) error {
	_, _, err := w.ask(ctx, w.cfg.UserPath, url.Values{"username": {probeUser}, "password": {rand.Text()}})
	if err == nil && w.authorises {
		path, values := w.question(probeUser, "", amqp.Question{Kind: amqp.KindVHost, VHost: "/", Address: "127.0.0.1"})
		_, _, err = w.ask(ctx, path, values)
	}
	return err
}

func (w *web) reachable(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, maxWait/4) // the rest is for the question that decides
	defer cancel()
	return w.answersOptions(ctx, w.cfg.UserPath) && (!w.authorises || w.answersOptions(ctx, w.cfg.VHostPath))
}

func (w *web) answersOptions(ctx context.Context, path string) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodOptions, path, nil)
	if err != nil {
		return false
	}
	answer, err := w.client.Do(request)
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	return answer.StatusCode < http.StatusInternalServerError || answer.StatusCode == http.StatusNotImplemented
}
