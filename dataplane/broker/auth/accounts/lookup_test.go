package accounts

import (
	"strings"
	"testing"

	"warren/dataplane/broker/config"
)

// The server accepts every bind, so only the lookup can refuse a login.
func TestLDAPLookupMustFindOneEntry(t *testing.T) {
	entries := map[string][]string{"ann": {"uid=ann"}, "twin": {"uid=twin,ou=a", "uid=twin,ou=b"}}
	server := (&searchServer{groupsOf: func(name string) []string { return entries[name] }}).start(t)
	for _, lookupBind := range []config.LDAPBind{{}, {Anonymous: true}} {
		cfg := directoryAt(server.port, "127.0.0.1")
		cfg.Backends = backends("ldap/ldap")
		l := &cfg.LDAP
		l.DNPattern, l.LookupAttribute, l.LookupBase, l.LookupBind, l.OtherBind.Anonymous = "${username}", "uid", "ou=people", lookupBind, true
		c, log := newChecker(t, cfg)
		for name, want := range map[string]bool{"ann": true, "uid=ann": false, "twin": false} {
			byPassword, byCertificate := c.LogIn(t.Context(), name, "secret") != nil, c.LogInByCertificate(t.Context(), name) != nil
			if byPassword != want || byCertificate != want {
				t.Errorf("%s, looked up as %+v: logs in by password %t, by certificate %t", name, lookupBind, byPassword, byCertificate)
			}
		}
		if !strings.Contains(log.String(), "auth_ldap.dn_lookup_attribute = none") {
			t.Errorf("the log has no remedy: %s", log)
		}
	}
}

// Without a lookup, clients may log in with their distinguished names.
func TestSpellingsOfADistinguishedName(t *testing.T) {
	for name, want := range map[string]bool{
		"UID = Ann, ou=people": true, `userid=\61nn,ou=people`: true, "0.9.2342.19200300.100.1.1=ann;ou=people": true,
		"uid=ann,ou=devices": false, "ann,people": false,
	} {
		if got := directoryName(name) == directoryName("uid=ann,ou=people"); got != want {
			t.Errorf("%s is the same user: %t", name, got)
		}
	}
}

func TestValuesInAnLDAPPatternMatchOnlyThemselves(t *testing.T) {
	text := func(s string) config.LDAPQuery { return config.LDAPQuery{Kind: config.QueryString, Texts: []string{s}} }
	query := config.LDAPQuery{Kind: config.QueryMatch, Parts: []config.LDAPQuery{text("${name}"), text("^${username}/${vhost}/.")}}
	for name, want := range map[string]bool{"ann.lee/a+/q": true, "ann-lee/a+/q": false, "ann.lee/aa/q": false} {
		got, err := evaluate(nil, directoryUser{}, variables{"username": "ann.lee", "vhost": "a+", "name": name}, query)
		if got != want || err != nil {
			t.Errorf("%s: %t, %v", name, got, err)
		}
	}
}
