package accounts

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/go-ldap/ldap/v3"

	"warren/dataplane/base/network/certhint"
	"warren/dataplane/broker/config"
	"warren/metadata/base/bounds"
)

// noAttributes asks for the names of entries only (RFC 4511, 4.5.1.8).
const noAttributes = "1.1"

var (
	errWrongPassword = errors.New("wrong name or password")
	// errNoValue means that a query has no answer, because an entry or attribute is missing or no case of a "for" query applies. The
	// directory itself works.
	errNoValue = errors.New("no such entry or attribute")
	// errReferred means that the directory refers a query to another server. The answer may be true or false, so no decision may depend on
	// it.
	errReferred = errors.New("it is kept by another server, and referrals are not followed")
)

// ldapSession is the connection to the directory for one login or one permission check. It is opened on first use.
type ldapSession struct {
	*directory
	ctx context.Context

	conn     *ldap.Conn
	server   string
	stop     func() bool     // cancels the closing of conn when ctx ends
	bound    config.LDAPBind // the account that conn is bound as
	userBind config.LDAPBind // the user's own credentials, as passed to bindUser
	refusal  error           // if it is set, every bind fails with it, and the directory is not asked
}

func (s *ldapSession) close() {
	if s.conn != nil {
		s.stop()
		_ = s.conn.Close() // all answers have been read
		s.conn = nil
	}
}

// bindUser checks a user's password. The error is errWrongPassword if the directory refuses it.
func (s *ldapSession) bindUser(name, password string) error {
	s.userBind = config.LDAPBind{DN: name, Password: config.Secret(password)}
	if name == "" { // some directories treat an empty name as an anonymous bind, whatever the password
		return errWrongPassword
	}
	err := s.bind(s.userBind)
	if refusesBind(err) {
		return errWrongPassword
	}
	return err
}

// refusesBind reports whether err is the directory's refusal of a name or a password, as opposed to a failure of the server.
func refusesBind(err error) bool {
	var answer *ldap.Error
	return errors.As(err, &answer) &&
		ldap.IsErrorAnyOf(answer, ldap.LDAPResultInvalidCredentials, ldap.LDAPResultNoSuchObject, ldap.LDAPResultInvalidDNSyntax)
}

// bind authenticates, trying the servers until one answers. A refused password is not sent to the next server, because directories lock
// accounts after repeated failures.
func (s *ldapSession) bind(as config.LDAPBind) error {
	if s.refusal != nil {
		return s.refusal
	}
	if s.conn != nil {
		return s.authenticateAs(as)
	}
	return s.open(func() error { return s.authenticateAs(as) }, refusesBind)
}

// open connects to one server after the other, until ask succeeds or fails with an error for which isAnswer is true. It begins with the
// server that answered last, so that a silent server does not cost every request a timeout.
func (s *ldapSession) open(ask func() error, isAnswer func(error) bool) error {
	var errs []error
	first, count := s.answering.Load(), int64(len(s.cfg.Servers)) // answering is the index of the server that answered last
	for i := range count {
		at := (first + i) % count
		server := s.cfg.Servers[at]
		err := s.connect(server)
		connected := err == nil
		if connected {
			err = ask()
		}
		if err == nil || connected && isAnswer(err) {
			if at != first && s.answering.CompareAndSwap(first, at) {
				s.askedService.log.Warn("LDAP server does not answer; another one is asked from now on",
					"address", server, "error", errors.Join(errs...))
			}
			return err
		}
		s.close()
		errs = append(errs, fmt.Errorf("LDAP server %s: %w", server, err))
		if end, limited := s.ctx.Deadline(); limited && !time.Now().Before(end) {
			// The time is up. The next request starts with the first server that has not had its full timeout.
			s.answering.CompareAndSwap(first, (first+max(i, 1))%count)
			break
		}
	}
	return errors.Join(errs...)
}

// authenticateAs binds the open connection as an account.
func (s *ldapSession) authenticateAs(as config.LDAPBind) (err error) {
	s.bound = as
	if as.Anonymous {
		err = s.conn.UnauthenticatedBind("")
	} else {
		err = s.conn.Bind(as.DN, string(as.Password))
	}
	if err != nil {
		s.bound = config.LDAPBind{}
		return fmt.Errorf("bind as %q: %w", bounds.ClipLoginName(as.DN), err)
	}
	return nil
}

// connect opens the session's connection to one server, with TLS if that is configured. It does not bind.
func (s *ldapSession) connect(server string) error {
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.Timeout)
	defer cancel()
	raw, err := (&net.Dialer{}).DialContext(ctx, "tcp", net.JoinHostPort(server, strconv.Itoa(int(s.cfg.Port))))
	if err != nil {
		return err
	}
	hangUp := func() { _ = raw.Close() }
	defer context.AfterFunc(ctx, hangUp)() // a TLS handshake has no time limit of its own
	secure := s.secure.Config().Clone()
	secure.ServerName = cmp.Or(secure.ServerName, server)
	nc := raw
	if s.cfg.SSL {
		encrypted := tls.Client(raw, secure)
		if err := encrypted.Handshake(); err != nil {
			hangUp()
			return certhint.Explain(err)
		}
		nc = encrypted
	}
	s.conn, s.server, s.stop = ldap.NewConn(nc, s.cfg.SSL), server, context.AfterFunc(s.ctx, hangUp)
	s.conn.Start()
	s.conn.SetTimeout(s.cfg.Timeout)
	if s.cfg.StartTLS {
		return certhint.ExplainFor(s.conn.StartTLS(secure), secure.ServerName)
	}
	return nil
}

// search returns errNoValue if base does not exist, and errReferred if another server has it.
func (s *ldapSession) search(as config.LDAPBind, base string, scope int, filter, attribute string) ([]*ldap.Entry, error) {
	if s.conn == nil || s.bound != as {
		if err := s.bind(as); err != nil {
			return nil, err
		}
	}
	result, err := s.conn.Search(ldap.NewSearchRequest(base, scope, ldap.NeverDerefAliases, maxGroups, 0, false, filter, []string{attribute}, nil))
	switch {
	case ldap.IsErrorAnyOf(err, ldap.LDAPResultNoSuchObject, ldap.LDAPResultInvalidDNSyntax):
		return nil, fmt.Errorf("%q: %w", base, errNoValue)
	case ldap.IsErrorWithCode(err, ldap.LDAPResultReferral):
		s.askedService.log.Warn("LDAP referral not followed; the entry grants nothing", "address", s.server, "name", base)
		return nil, fmt.Errorf("%q: %w", base, errReferred)
	case err != nil:
		return nil, fmt.Errorf("LDAP server %s: search %q: %w", s.server, base, err)
	}
	return result.Entries, nil
}

func eqFilter(attribute, value string) string {
	return "(" + attribute + "=" + ldap.EscapeFilter(value) + ")"
}
