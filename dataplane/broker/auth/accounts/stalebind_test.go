package accounts

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-ldap/ldap/v3"

	"warren/dataplane/broker/config"
)

func TestStalePasswordKeepsGrantsForTheGracePeriod(t *testing.T) {
	for _, result := range []int64{ldap.LDAPResultInvalidCredentials, ldap.LDAPResultUnwillingToPerform} {
		server := (&searchServer{groupsOf: func(string) []string { return []string{"cn=g"} }}).start(t)
		cfg := directoryAt(server.port, "127.0.0.1")
		cfg.Backends, cfg.OutageGrace = backends("ldap/ldap"), testGrace
		cfg.LDAP.ResourceQuery = config.LDAPQuery{Kind: config.QueryInGroup, Texts: []string{"cn=g", "member"}}
		c, _ := newChecker(t, cfg)
		rights := holding(t, c, "q")
		server.bindResult.Store(result)
		before := server.connections.Load()
		if !rights.Allows(reading("q")) || rights.Allows(reading("other")) {
			t.Errorf("result %d: the grant is gone, or a new one is given", result)
		}
		if c.services[config.BackendLDAP].watch.clients.failing {
			t.Errorf("result %d counts against the directory", result)
		}
		r := rights.(*serviceRights)
		_, err := r.decide(t.Context(), reading("q"))
		var stale *staleBindError
		if !errors.As(err, &stale) {
			t.Fatalf("result %d: %v", result, err)
		}
		stale.since = stale.since.Add(-testGrace)
		r.answers.add(reading("q"), time.Now()) // it is due for renewal
		if rights.Allows(reading("q")) {
			t.Errorf("result %d: the grant outlasts the grace period", result)
		}
		if binds := server.connections.Load() - before; binds != 1 {
			t.Errorf("result %d: the refused password was sent %d times", result, binds)
		}
	}
}

func TestStalePasswordIsTriedAgainAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b staleBind
		first := b.refused(errWrongPassword)
		time.Sleep(refusedBindPause / 2)
		_ = b.refused(b.recent())
		time.Sleep(refusedBindPause / 2)
		if b.recent() != nil || b.refused(errWrongPassword) != first {
			t.Error("the password is not tried again, or the grace period begins anew")
		}
		b.accepted()
		if b.recent() != nil {
			t.Error("an accepted password counts as stale")
		}
	})
}
