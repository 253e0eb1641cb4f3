package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// LDAP configures a directory that checks passwords, and may also decide permissions.
type LDAP struct {
	Servers  []string // tried in order
	Port     uint16
	SSL      bool // ldaps
	StartTLS bool
	TLS      ServiceTLS
	CAFile   string // replaces TLS.CACertFile if that is empty
	Timeout  time.Duration

	// DNPattern is a user's distinguished name, or with LookupAttribute the value to search for.
	DNPattern string
	// BindPattern is the name to bind with, unless a lookup comes first; empty: DNPattern.
	BindPattern string
	// LookupAttribute finds a user's entry below LookupBase; empty: there is no lookup.
	LookupAttribute, LookupBase string
	// LookupBind is the account that looks a user up. If it is not the user's own, the lookup precedes the user's bind.
	LookupBind LDAPBind
	// OtherBind is the account that evaluates the queries.
	OtherBind LDAPBind
	// GroupBase is where nested groups are searched; empty: LookupBase.
	GroupBase string

	// VHostQuery has no default. Its Kind is empty if it is not set, which is allowed only if the directory does not authorise.
	VHostQuery, ResourceQuery, TopicQuery LDAPQuery
	TagQueries                            []LDAPTagQuery
}

// LDAPBind is the account with which the directory is searched. The zero value means the user who logs in.
type LDAPBind struct {
	Anonymous bool
	DN        string
	Password  Secret
}

// AsUser reports whether the user's own password is needed.
func (b LDAPBind) AsUser() bool { return !b.Anonymous && b.DN == "" }

func defaultLDAP() LDAP {
	always := LDAPQuery{Kind: QueryConstant, Texts: []string{"true"}}
	return LDAP{
		Port: 389, Timeout: 5 * time.Second, TLS: defaultServiceTLS(), DNPattern: "${username}",
		ResourceQuery: always, TopicQuery: always,
	}
}

func ldapKeys() []key {
	ldap := func(c *Config) *LDAP { return &c.Auth.LDAP }
	textKey := func(name string, field func(*LDAP) *string, f form[string]) key {
		return value("auth_ldap."+name, func(c *Config) *string { return field(ldap(c)) }, optional(f))
	}
	query := func(name string, field func(*LDAP) *LDAPQuery) key {
		write := func(q LDAPQuery) (string, bool) { return q.String(), q.Kind != "" }
		return value("auth_ldap.queries."+name, func(c *Config) *LDAPQuery { return field(ldap(c)) }, form[LDAPQuery]{readQuery, write})
	}
	return slices.Concat([]key{
		list("auth_ldap.servers.*", func(p *parser) *[]entry[string] { return &p.ldapServers }, text().read,
			func(c *Config) []string { return ldap(c).Servers }),
		value("auth_ldap.port", func(c *Config) *uint16 { return &ldap(c).Port }, number[uint16](1, 65535)),
		value("auth_ldap.use_ssl", func(c *Config) *bool { return &ldap(c).SSL }, flag()),
		value("auth_ldap.use_starttls", func(c *Config) *bool { return &ldap(c).StartTLS }, flag()),
		// RabbitMQ's value infinity is replaced by 60000 ms, with a warning.
		bounded(value("auth_ldap.timeout", func(c *Config) *time.Duration { return &ldap(c).Timeout },
			whole(time.Millisecond, 100*time.Millisecond, time.Minute)), "infinity", "60000"),
		textKey("user_dn_pattern", func(l *LDAP) *string { return &l.DNPattern }, userPattern()),
		textKey("user_bind_pattern", func(l *LDAP) *string { return &l.BindPattern }, synonym(userPattern(), "none", "")),
		textKey("dn_lookup_attribute", func(l *LDAP) *string { return &l.LookupAttribute }, synonym(text(), "none", "")),
		textKey("dn_lookup_base", func(l *LDAP) *string { return &l.LookupBase }, synonym(text(), "none", "")),
		textKey("group_lookup_base", func(l *LDAP) *string { return &l.GroupBase }, synonym(text(), "none", "")),
		query("vhost_access", func(l *LDAP) *LDAPQuery { return &l.VHostQuery }),
		query("resource_access", func(l *LDAP) *LDAPQuery { return &l.ResourceQuery }),
		query("topic_access", func(l *LDAP) *LDAPQuery { return &l.TopicQuery }),
		value("auth_ldap.queries.tags", func(c *Config) *[]LDAPTagQuery { return &ldap(c).TagQueries },
			form[[]LDAPTagQuery]{readTagQueries, writeTagQueries}),
	},
		bindKeys("auth_ldap.dn_lookup_bind", func(c *Config) *LDAPBind { return &ldap(c).LookupBind }),
		bindKeys("auth_ldap.other_bind", func(c *Config) *LDAPBind { return &ldap(c).OtherBind }),
		serviceTLSKeys("auth_ldap.ssl_options", func(c *Config) *ServiceTLS { return &ldap(c).TLS }))
}

// userPattern refuses a pattern without the user's name, which would map all users to one entry of the directory.
func userPattern() form[string] {
	f := text()
	f.read = func(s string) (string, error) {
		if !strings.Contains(s, "${username}") && !strings.Contains(s, "${ad_user}") {
			return "", fmt.Errorf("%q does not contain ${username} or ${ad_user}", clip(s))
		}
		return s, nil
	}
	return f
}

// bindKeys returns the keys of an LDAP account: either the word as_user or anon, or a distinguished name with its password.
func bindKeys(group string, of func(*Config) *LDAPBind) []key {
	mode := twoWords("as_user", "anon")
	return []key{
		{group, func(p *parser, _, text string) error {
			anonymous, err := mode.read(text)
			*of(p.c) = LDAPBind{Anonymous: anonymous}
			return err
		}, func(s *settings, c *Config) {
			if text, _ := mode.write(of(c).Anonymous); of(c).DN == "" || of(c).Anonymous {
				s.add(group, text)
			}
		}},
		value(group+".user_dn", func(c *Config) *string { return &of(c).DN }, optional(text())),
		value(group+".password", func(c *Config) *Secret { return &of(c).Password }, optional(secret())),
	}
}

// finishLDAP completes the LDAP settings, and checks their consistency if the directory is in use.
func (p *parser) finishLDAP(used, authorises bool) {
	l := &p.c.Auth.LDAP
	l.Servers = inOrder(p.ldapServers)
	p.finishServiceTLS("auth_ldap.ssl_options", &l.TLS)
	if l.SSL && l.StartTLS {
		p.failIfUsed("auth_ldap.use_ssl", "auth_ldap.use_ssl and auth_ldap.use_starttls are mutually exclusive")
	}
	if !used {
		return
	}
	if len(l.Servers) == 0 {
		p.fail(errors.New("auth_backends: ldap needs auth_ldap.servers.1"))
	}
	if authorises && l.VHostQuery.Kind == "" {
		p.fail(errors.New("auth_backends: ldap gives permissions, so it needs a query that says who may use a virtual host, such as " +
			`auth_ldap.queries.vhost_access = {in_group, "cn=mq-${vhost},ou=groups,dc=example,dc=com"}; ` +
			"to admit every user of the directory to every virtual host, add the line auth_ldap.queries.vhost_access = {constant, true}"))
	}
	if l.LookupAttribute != "" && l.LookupBase == "" {
		p.fail(errors.New("auth_ldap.dn_lookup_attribute needs auth_ldap.dn_lookup_base"))
	}
	for i, b := range []LDAPBind{l.LookupBind, l.OtherBind} {
		if !b.Anonymous && (b.DN == "") != (b.Password == "") {
			p.fail(fmt.Errorf("auth_ldap.%s.user_dn and .password must be set together", []string{"dn_lookup_bind", "other_bind"}[i]))
		}
	}
	if l.allQueries().has(QueryInNestedGroup) && l.GroupBase == "" && l.LookupBase == "" {
		p.fail(errors.New("auth_ldap: in_group_nested needs auth_ldap.group_lookup_base"))
	}
}

// allQueries returns a query without a kind whose parts are all queries of the directory.
func (l LDAP) allQueries() LDAPQuery {
	all := LDAPQuery{Parts: []LDAPQuery{l.VHostQuery, l.ResourceQuery, l.TopicQuery}}
	for _, t := range l.TagQueries {
		all.Parts = append(all.Parts, t.Query)
	}
	return all
}
