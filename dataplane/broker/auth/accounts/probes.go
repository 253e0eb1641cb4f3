package accounts

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/go-ldap/ldap/v3"

	"warren/dataplane/broker/config"
)

// This file has the health probes, which test each kind of external authentication service without a client. A probe returns a FaultScope, which
// says whose logins a fault prevents: Nobody, SomeUsers or AllUsers. Its argument of type history summarises how the requests of real
// clients have fared.

const (
	// probeUser is the user name in the probes' requests.
	probeUser = "warren-health-check"
	// failureEvidenceTTL is how long a failed login counts as evidence against an HTTP service that has never given a proper answer.
	failureEvidenceTTL = time.Minute
	// refusedBindPause is the time between two binds with a password that was refused, because directories lock accounts after repeated
	// failures.
	refusedBindPause = time.Minute
)

// probe asks the issuers of OAuth 2 tokens for their keys. A failure affects only the resource servers that have no keys in a cache or in
// files: usable means that all tokens can still be checked, and some that at least one resource server's can.
func (i *issuer) probe(ctx context.Context, _ history) (FaultScope, error) {
	switch usable, some, err := i.verifier.Probe(ctx); {
	case usable:
		return Nobody, err
	case some:
		return SomeUsers, err
	default:
		return AllUsers, err
	}
}

// probe binds anonymously; even a refusal shows that the directory answers. It binds with the node's own accounts only in the first probe
// and after a failure.
func (d *directory) probe(ctx context.Context, clients history) (FaultScope, error) {
	if d.refusal != nil && time.Since(d.refused) < refusedBindPause {
		return AllUsers, d.refusal
	}
	s := &ldapSession{directory: d, ctx: ctx}
	defer s.close()
	if err := s.reach(); err != nil {
		return AllUsers, err
	}
	var own []config.LDAPBind
	looksUp := d.cfg.LookupAttribute != "" && (clients.failing || !d.triedBefore)
	if looksUp {
		own = append(own, d.cfg.LookupBind)
	}
	if clients.failing && refusesBind(clients.failure) { // OtherBind runs the queries, which otherwise may never need it
		own = append(own, d.cfg.OtherBind)
	}
	d.triedBefore, d.refusal = true, nil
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
		if err := s.probeLookup(); err != nil {
			return AllUsers, err
		}
	}
	// A bind with a random password shows whether the directory still refuses all passwords over this kind of connection.
	if clients.failing && refusesPasswords(clients.failure) {
		if err := s.bindUser(d.probeBindName(), rand.Text()); refusesPasswords(err) {
			return AllUsers, err
		}
	}
	return Nobody, nil
}

// probeLookup fails if users cannot be looked up. Some directories answer a search for an unknown user with an error, so in that case it
// checks whether the lookup's base can be read.
func (s *ldapSession) probeLookup() error {
	_, err := s.entriesOfUser(s.cfg.LookupBind, userVariables(probeUser, ""))
	if err == nil {
		return nil
	}
	if _, unread := s.search(s.cfg.LookupBind, s.cfg.LookupBase, ldap.ScopeBaseObject, "(objectClass=*)", noAttributes); unread == nil {
		return nil
	}
	return err
}

// probeBindName returns a bind name that has the form of the users' names, but belongs to nobody.
func (d *directory) probeBindName() string {
	if d.cfg.LookupAttribute != "" && !d.cfg.LookupBind.AsUser() {
		return "cn=" + probeUser + "," + d.cfg.LookupBase
	}
	return userVariables(probeUser, "").fillDN(cmp.Or(d.cfg.BindPattern, d.cfg.DNPattern))
}

// refusesPasswords reports whether a directory accepts no passwords at all over this kind of connection.
func refusesPasswords(err error) bool {
	var answer *ldap.Error
	return errors.As(err, &answer) && ldap.IsErrorAnyOf(answer,
		ldap.LDAPResultConfidentialityRequired, ldap.LDAPResultStrongAuthRequired, ldap.LDAPResultAuthMethodNotSupported)
}

// reach connects to the first server that answers.
func (s *ldapSession) reach() error {
	err := s.open(func() error { return s.conn.UnauthenticatedBind("") }, isDirectoryRefusal)
	if s.conn != nil {
		return nil
	}
	return err
}

// isDirectoryRefusal reports whether an error is a refusal by a working directory, as opposed to a failure of the network or the server.
func isDirectoryRefusal(err error) bool {
	var answer *ldap.Error
	return errors.As(err, &answer) && answer.ResultCode < ldap.ErrorNetwork &&
		!ldap.IsErrorAnyOf(answer, ldap.LDAPResultBusy, ldap.LDAPResultUnavailable)
}

// unexpectedAnswer is an answer of an HTTP service that is neither allow nor deny.
type unexpectedAnswer struct {
	path   string
	status int
}

func (e *unexpectedAnswer) Error() string {
	if e.status == http.StatusOK || e.status == http.StatusCreated {
		return e.path + " answered neither allow nor deny"
	}
	return fmt.Sprintf("%s answered with status %d", e.path, e.status)
}

// statusesWithoutAnswer are the 4xx statuses that a proxy returns while the service behind it is down or busy.
var statusesWithoutAnswer = []int{http.StatusNotFound, http.StatusRequestTimeout, http.StatusTooManyRequests}

// refusesByStatus says whether an HTTP service has answered with a status such as 403 instead of deny.
func refusesByStatus(err error) bool {
	odd, ok := errors.AsType[*unexpectedAnswer](err)
	return ok && odd.status/100 == 4 && !slices.Contains(statusesWithoutAnswer, odd.status)
}

// isRateLimited says whether an HTTP service runs, and limits the rate of requests.
func isRateLimited(err error) bool {
	odd, ok := errors.AsType[*unexpectedAnswer](err)
	return ok && odd.status == http.StatusTooManyRequests
}

// failedToConnect says whether a request has failed before the service could read it.
func failedToConnect(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return ok && op.Op == "dial" || untrusted
}

// probe sends an OPTIONS request, which does not count as a login attempt. In the first probe and after a failure it also tries to log
// probeUser in. A working service may fail at either request, since real clients send neither. It therefore counts as down only if it has
// handled that request before, or if there is no evidence that it works. Otherwise anybody could take the node out of service with a wrong
// name.
func (w *httpBackend) probe(ctx context.Context, clients history) (FaultScope, error) {
	if path := w.cfg.VHostPath; w.authorises {
		if err := w.tryOptions(ctx, path); err != nil && (w.answersOptions[path] || failedToConnect(err)) {
			return AllUsers, err
		}
	}
	brief, cancel := context.WithTimeout(ctx, requestTimeout/4) // the remaining time is for the login below, which decides
	defer cancel()
	noOptions := w.tryOptions(brief, w.cfg.UserPath) != nil
	if w.triedBefore && !clients.failing && !noOptions {
		return Nobody, nil
	}
	_, _, err := w.ask(ctx, w.cfg.UserPath, url.Values{"username": {probeUser}, "password": {rand.Text()}})
	switch {
	case err == nil || refusesByStatus(err) || isRateLimited(err):
		w.handlesProbeLogin = true
	// The probe's login has failed. The service counts as down if any of these holds:
	//   - It has handled that login before, or cannot be connected to.
	//   - OPTIONS has failed too, and either OPTIONS worked before or no client was answered since the last failure.
	//   - No client was ever answered, and a client's request has failed recently.
	case w.handlesProbeLogin, failedToConnect(err),
		noOptions && (w.answersOptions[w.cfg.UserPath] || !clients.answered.After(clients.failed)),
		clients.answered.IsZero() && time.Since(clients.failed) < failureEvidenceTTL:
		return AllUsers, err
	}
	w.triedBefore = true
	return Nobody, nil
}

// tryOptions sends an OPTIONS request. Any answer other than a server's failure counts as success, and is remembered for the path.
func (w *httpBackend) tryOptions(ctx context.Context, path string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodOptions, path, nil)
	if err != nil {
		return fmt.Errorf("ask %s: the URL is not valid", path)
	}
	answer, err := w.client.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode >= http.StatusInternalServerError && answer.StatusCode != http.StatusNotImplemented {
		return &unexpectedAnswer{path, answer.StatusCode}
	}
	w.answersOptions[path] = true
	return nil
}
