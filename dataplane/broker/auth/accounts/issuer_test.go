package accounts

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"warren/dataplane/broker/config"
	"warren/dataplane/door"
)

func pemFile(t *testing.T, kind string, der []byte) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file.pem")
	if err := os.WriteFile(name, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// withIssuer is a configuration that believes the tokens of issue, which last a minute.
func withIssuer(t *testing.T, entries ...string) (cfg config.Auth, issue func(user, scopes string) string) {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	cfg = config.Auth{Backends: backends(entries...), CacheTTL: time.Hour, OAuth2: config.OAuth2{
		SigningKeys: map[string]string{"k": pemFile(t, "PUBLIC KEY", public)}, DefaultKey: "k", Algorithms: []string{"EdDSA"},
	}}
	return cfg, func(user, scopes string) string {
		token, err := jwt.Signed(signer).Claims(map[string]any{"sub": user, "scope": scopes, "exp": time.Now().Unix() + 60}).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
}

func reading(queue string) door.PermissionQuery {
	return door.PermissionQuery{Kind: door.KindQueue, VHost: "/", Permission: "read", Name: queue}
}

// A token names its user, and nothing that was remembered outlasts it.
func TestTokenExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, issue := withIssuer(t, "oauth2/oauth2", "internal/internal")
		c, log := newChecker(t, cfg, "admin")
		if c.LogIn(t.Context(), "admin", "own") == nil || log.Len() > 0 {
			t.Errorf("a password is taken for a token: %s", log)
		}
		token := issue("app", "read:*/q")
		a := c.LogIn(t.Context(), "admin", token)
		if a == nil || a.Name != "app" || len(a.Tags) > 0 || !a.Rights.Allows(reading("q")) || a.Rights.Allows(reading("other")) {
			t.Fatalf("account %+v", a)
		}
		time.Sleep(time.Minute)
		if a.Rights.Allows(reading("q")) || c.LogIn(t.Context(), "admin", token) != nil {
			t.Error("the token holds after its end")
		}
		if !strings.Contains(log.String(), "the token expired") || strings.Contains(log.String(), token) {
			t.Errorf("log: %s", log)
		}
	})
}

// A new token replaces the rights of one connection. One that is refused changes nothing.
func TestRenew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, issue := withIssuer(t, "oauth2/oauth2")
		c, _ := newChecker(t, cfg)
		token := issue("app", "read:*/old")
		a, other := c.LogIn(t.Context(), "", token), c.LogIn(t.Context(), "", token)
		has := func(a *Account, want string) {
			t.Helper()
			if got := fmt.Sprint(a.Rights.Allows(reading("old")), a.Rights.Allows(reading("new")), time.Until(a.Credential.Expires())); got != want {
				t.Errorf("old queue, new queue, time left: %s, want %s", got, want)
			}
		}
		time.Sleep(40 * time.Second)
		for secret, want := range map[string]string{
			"password": "not an access token", issue("admin", "read:*/*"): "another user", issue("app", "read:*/*") + "AA": "signature",
		} {
			if err := a.Credential.Renew(t.Context(), secret); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %q", err, want)
			}
			has(a, "true false 20s")
		}
		if err := a.Credential.Renew(t.Context(), issue("app", "read:*/new")); err != nil {
			t.Fatal(err)
		}
		has(a, "false true 1m0s")
		has(other, "true false 20s")
	})
}

// With authz = internal the user whom the token names must exist and has the cluster's permissions, until the token ends.
func TestTokenWithPermissionsOfTheCluster(t *testing.T) {
	cfg, issue := withIssuer(t, "oauth2/internal")
	c, log := newChecker(t, cfg, "app")
	if a := c.LogIn(t.Context(), "", issue("app", "read:*/*")); a == nil || a.Rights != nil || a.Credential == nil {
		t.Errorf("account %+v", a)
	}
	if a := c.LogIn(t.Context(), "app", issue("stranger", "")); a != nil || !strings.Contains(log.String(), "add_user") {
		t.Errorf("account %+v, log: %s", a, log)
	}
}
