package accounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/go-ldap/ldap/v3"

	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/broker/config"
	"warren/dataplane/door"
	"warren/metadata/base/bounds"
)

// directory logs users in at an LDAP server, and evaluates the queries that say what they may do.
type directory struct {
	cfg          config.LDAP
	secure       *clienttls.Service
	askedService *askedService
	// answering is the index of the server that has answered last.
	answering atomic.Int64

	// Only probe uses these fields.
	triedBefore bool
	refusal     error // the last refusal of a password of the node's own LDAP accounts
	refused     time.Time
}

// directoryUser is a user who has logged in. The password is kept only if the queries are evaluated in the user's name.
type directoryUser struct {
	name, dn string
	queries  config.LDAPBind
}

func newDirectory(cfg config.LDAP, a *askedService) (*directory, error) {
	secure, err := clienttls.OpenService("auth_ldap.ssl_options", cfg.TLS.WithCA(cfg.CAFile), a.log)
	return &directory{cfg: cfg, secure: secure, askedService: a}, err
}

// logIn implements service. It finds the user's entry, checks the password if there is one, and evaluates the queries for the user's tags.
func (d *directory) logIn(ctx context.Context, name, password string, from Device) (*Account, error) {
	s := &ldapSession{directory: d, ctx: ctx}
	defer s.close()
	user := directoryUser{name: name, queries: d.cfg.OtherBind}
	var err error
	if password == "" {
		user.dn, err = d.identify(s, name)
	} else {
		user.dn, err = d.authenticate(s, name, password)
	}
	if errors.Is(err, errWrongPassword) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if user.queries.AsUser() { // bind with the name that the directory has just accepted
		user.queries = s.userBind
	}
	account := &Account{Name: name, Rights: d.rights(user)}
	vars := userVariables(name, user.dn)
	if from.VHost != "" {
		vars["vhost"] = from.VHost
	}
	for _, t := range d.cfg.TagQueries {
		has, err := evaluate(s, user, vars, t.Query)
		if err != nil {
			return nil, fmt.Errorf("query of the tag %s: %w", t.Tag, err)
		}
		if has {
			account.Tags = append(account.Tags, t.Tag)
		}
	}
	return account, nil
}

// authenticate binds as the user, and returns the user's distinguished name.
func (d *directory) authenticate(s *ldapSession, name, password string) (dn string, err error) {
	vars := userVariables(name, "")
	if d.cfg.LookupAttribute != "" && !d.cfg.LookupBind.AsUser() {
		if dn, err = d.lookUp(s, d.cfg.LookupBind, vars); err != nil {
			return "", err
		}
		return dn, s.bindUser(dn, password)
	}
	if err := s.bindUser(vars.fillDN(cmp.Or(d.cfg.BindPattern, d.cfg.DNPattern)), password); err != nil {
		return "", err
	}
	return d.lookUp(s, s.userBind, vars)
}

// identify returns the distinguished name of a user whom a certificate has named.
func (d *directory) identify(s *ldapSession, name string) (string, error) {
	if d.cfg.OtherBind.AsUser() {
		return "", errors.New("a login by certificate has no password to search the directory with; set auth_ldap.other_bind")
	}
	as := d.cfg.LookupBind
	if as.AsUser() {
		as = d.cfg.OtherBind
	}
	return d.lookUp(s, as, userVariables(name, ""))
}

// lookUp finds a user's distinguished name. With a lookup attribute, exactly one entry must match, or the error is errWrongPassword.
// Otherwise a client could give the name of an entry outside of the base, or a second name of a user whom loopback_users restricts.
func (d *directory) lookUp(s *ldapSession, as config.LDAPBind, vars variables) (string, error) {
	if d.cfg.LookupAttribute == "" {
		return vars.fillDN(d.cfg.DNPattern), nil
	}
	entries, err := s.entriesOfUser(as, vars)
	switch {
	case err != nil:
		return "", err
	case len(entries) == 1:
		return entries[0].DN, nil
	}
	level := slog.LevelWarn
	if len(entries) == 0 && s.userBind.DN == "" { // no password was accepted, and the user may belong to another backend
		level = slog.LevelDebug
	}
	d.askedService.log.Log(s.ctx, level, "login refused: the LDAP lookup must find exactly one entry", "user", bounds.ClipLoginName(vars["username"]),
		"entries", len(entries), "remedy", "log in with the value of auth_ldap.dn_lookup_attribute, widen auth_ldap.dn_lookup_base, "+
			"or set auth_ldap.dn_lookup_attribute = none to bind with the typed name")
	return "", errWrongPassword
}

// entriesOfUser searches below the lookup's base for the entries that have the user's name.
func (s *ldapSession) entriesOfUser(as config.LDAPBind, vars variables) ([]*ldap.Entry, error) {
	filter := eqFilter(s.cfg.LookupAttribute, vars.fill(s.cfg.DNPattern))
	entries, err := s.search(as, s.cfg.LookupBase, ldap.ScopeWholeSubtree, filter, noAttributes)
	if err != nil {
		return nil, fmt.Errorf("look the user up below auth_ldap.dn_lookup_base: %w", err)
	}
	return entries, nil
}

func (d *directory) rights(user directoryUser) *serviceRights {
	return &serviceRights{askedService: d.askedService, name: user.name, identity: user.dn, decide: d.decider(user)}
}

// decider returns the function that checks a user's permissions by evaluating the configured LDAP queries.
func (d *directory) decider(user directoryUser) func(context.Context, door.PermissionQuery) (bool, error) {
	// If the queries run with the user's own password (OtherBind.AsUser), that password may have changed since the login. stale remembers
	// its refusal, so that the bind is retried only rarely, because directories lock accounts after repeated failures.
	var stale staleBind
	return func(ctx context.Context, q door.PermissionQuery) (bool, error) {
		vars := userVariables(user.name, user.dn)
		vars["vhost"] = q.VHost
		if q.CanSubstituteClientID() {
			vars[clientIDVariable(q)] = q.ClientID
		}
		query := d.cfg.VHostQuery
		if q.Kind != door.KindVHost {
			vars["resource"], vars["name"], vars["permission"] = q.Kind, q.Name, q.Permission
			query = d.cfg.ResourceQuery
		}
		if q.Kind == door.KindTopic {
			vars["routing_key"], vars["variable_map.username"], vars["variable_map.vhost"] = q.RoutingKey, user.name, q.VHost
			query = d.cfg.TopicQuery
		}
		s := &ldapSession{directory: d, ctx: ctx, refusal: stale.recent()}
		defer s.close()
		ok, err := evaluate(s, user, vars, query)
		// A session that is still bound shows that the directory has accepted the password with which the queries run.
		if s.bound != (config.LDAPBind{}) {
			stale.accepted()
		} else if d.cfg.OtherBind.AsUser() && refusesUser(err) {
			return false, stale.refused(err)
		}
		if d.cfg.OtherBind.AsUser() && refusesUser(err) {
			d.askedService.log.Warn("permission refused by the authorisation service", "service", d.askedService.name, "user", user.name, "error", err)
			return false, nil
		}
		return ok, err
	}
}

// refusesUser reports whether the directory has rejected the account that runs the queries, because it is deleted or locked, has a new
// password, or lacks the right.
func refusesUser(err error) bool {
	var answer *ldap.Error
	return refusesBind(err) || errors.As(err, &answer) && ldap.IsErrorAnyOf(answer, ldap.LDAPResultInsufficientAccessRights,
		ldap.LDAPResultInappropriateAuthentication, ldap.LDAPResultUnwillingToPerform, ldap.LDAPResultConstraintViolation)
}
