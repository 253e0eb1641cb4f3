package oauthtoken

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"warren/dataplane/broker/config"
	"warren/dataplane/door"
)

func TestScopes(t *testing.T) {
	vhost := door.PermissionQuery{Kind: door.KindVHost, VHost: "/"}
	ask := func(kind, permission, vhost, name, key string) door.PermissionQuery {
		return door.PermissionQuery{Kind: kind, Permission: permission, VHost: vhost, Name: name, RoutingKey: key}
	}
	for _, tc := range []struct {
		scope string
		q     door.PermissionQuery
		want  bool
	}{
		{"read:*/*", vhost, true},
		{"read:%2F/*", vhost, true},
		{"read:other/*", vhost, false},
		{"openid", vhost, false},
		{"read:*", vhost, false},
		{"read:%zz/*", vhost, false},
		{"delete:*/*", vhost, false},
		{"read:%2F/orders-*", ask("queue", "read", "/", "orders-1", ""), true},
		{"read:%2F/orders-*", ask("queue", "write", "/", "orders-1", ""), false},
		{"read:%2F/orders-*", ask("queue", "read", "/", "invoices", ""), false},
		{"write:%2F/*-x-*.b", ask("exchange", "write", "/", "a-x-x.b.b", ""), true},
		{"write:%2F/*-x-*.b", ask("exchange", "write", "/", "a-x-.c", ""), false},
		{"configure:*/a%2Ab", ask("queue", "configure", "v", "a*b", ""), true},
		{"configure:*/a%2Ab", ask("queue", "configure", "v", "aab", ""), false},
		{"configure:*/ab", ask("queue", "configure", "v", "abc", ""), false},
		{"write:*/*", ask("topic", "write", "v", "x", "a.b"), false}, // as in RabbitMQ, topics need a pattern of their own
		{"write:*/*/a.*", ask("topic", "write", "v", "x", "a.b"), true},
		{"write:*/*/a.*", ask("topic", "write", "v", "x", "b.b"), false},
		{"write:*/*/a.*", ask("exchange", "write", "v", "x", ""), true},
	} {
		s, ok := parseScope(tc.scope)
		if got := ok && s.allows(tc.q, nil); got != tc.want {
			t.Errorf("%s for %+v: %v", tc.scope, tc.q, got)
		}
	}
}

func TestClaims(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	base := config.OAuth2{ResourceServer: "rabbitmq", VerifyAudience: true, ScopePrefix: "rabbitmq."}
	for _, tc := range []struct {
		name, claims string
		change       func(*config.OAuth2)
		user, tags   string
		scopes       int
		fault        string
	}{
		{"scopes in a text", `{"aud":"x rabbitmq","sub":"s","scope":"rabbitmq.read:*/* rabbitmq.tag:administrator other.read:*/* openid"}`, nil, "s", "administrator", 1, ""},
		{"scopes in a list", `{"aud":["rabbitmq"],"client_id":"c","scope":["rabbitmq.read:*/*","rabbitmq.write:*/*","rabbitmq.write:*/*"]}`, nil, "c", "", 2, ""},
		{"another audience", `{"aud":["other"]}`, nil, "", "", 0, "resource_server_id"},
		{"any audience", `{"scope":"rabbitmq.read:*/*"}`, func(c *config.OAuth2) { c.VerifyAudience = false }, "unknown", "", 1, ""},
		{"names", `{"aud":"rabbitmq","sub":"s","email":"e@x","user_name":""}`, func(c *config.OAuth2) { c.UsernameClaims = []string{"user_name", "email"} }, "e@x", "", 0, ""},
		{"no prefix", `{"aud":"rabbitmq","scope":"read:*/*"}`, func(c *config.OAuth2) { c.ScopePrefix = "" }, "unknown", "", 1, ""},
		{"aliases", `{"aud":"rabbitmq","scope":"admins"}`, func(c *config.OAuth2) {
			c.ScopeAliases = map[string][]string{"admins": {"rabbitmq.tag:administrator", "rabbitmq.read:*/*"}}
		}, "unknown", "administrator", 1, ""},
		{"other places", `{"aud":"rabbitmq","realm":{"roles":["rabbitmq.read:a/*"]},"more":{"rabbitmq":"read:b/* tag:monitoring"},
			"authorization":{"permissions":[{"scopes":["rabbitmq.read:c/*"]},{"scopes":["rabbitmq.read:d/*"]}]}}`,
			func(c *config.OAuth2) { c.AdditionalScopes = "realm.roles more" }, "unknown", "monitoring", 4, ""},
		{"expired", `{"aud":"rabbitmq","exp":1000000}`, nil, "", "", 0, "expired at 1970-01-12T13:46:40Z"},
		{"eternal", `{"aud":"rabbitmq","exp":null}`, nil, "", "", 0, "no expiry time"},
		{"not yet", `{"aud":"rabbitmq","nbf":1000100}`, nil, "", "", 0, "not valid before"},
		{"too many", `{"aud":"rabbitmq","scope":"` + manyScopes() + `"}`, nil, "", "", 0, "more than 2048"},
	} {
		cfg, claims := base, map[string]any{"exp": 1_000_100.0}
		if tc.change != nil {
			tc.change(&cfg)
		}
		if err := json.Unmarshal([]byte(tc.claims), &claims); err != nil {
			t.Fatal(err)
		}
		token, err := tokenFromClaims(&cfg, claims, now)
		if tc.fault != "" {
			if err == nil || !strings.Contains(err.Error(), tc.fault) {
				t.Errorf("%s: %v", tc.name, err)
			}
		} else if err != nil || token.User != tc.user || strings.Join(token.Tags, " ") != tc.tags || len(token.scopes) != tc.scopes {
			t.Errorf("%s: %+v, %v", tc.name, token, err)
		}
	}
}

func manyScopes() string {
	var all []string
	for i := range maxScopes + 1 {
		all = append(all, "a"+strings.Repeat("b", i%60)+string(rune('0'+i%10))+strings.Repeat("c", i/60))
	}
	return strings.Join(all, " ")
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func sign(t *testing.T, key any, algorithm jose.SignatureAlgorithm, id string) string {
	t.Helper()
	return signAs(t, "https://issuer", key, algorithm, id)
}

func signAs(t *testing.T, issuer, key any, algorithm jose.SignatureAlgorithm, id string) string {
	t.Helper()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: jose.JSONWebKey{Key: key, KeyID: id}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	claims := map[string]any{"iss": issuer, "aud": "rabbitmq", "sub": "a", "exp": time.Now().Add(time.Hour).Unix()}
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// The issuer is asked once for keys, found by its discovery document, and again for a new key, but not by everybody who names one. While it is
// down, the keys that are known stay in use.
func TestIssuer(t *testing.T) {
	first, second, stranger := newKey(t), newKey(t), newKey(t)
	var asked atomic.Int32
	var down atomic.Bool
	var server *httptest.Server
	server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		if r.URL.Path == "/realm/.well-known/openid-configuration" {
			_, _ = w.Write([]byte(`{"issuer":"https://issuer","jwks_uri":"` + server.URL + `/keys"}`))
			return
		}
		keys := []any{map[string]any{"kty": "unheard of"}, jose.JSONWebKey{Key: first.Public(), KeyID: "1"}}
		if asked.Add(1) > 1 {
			keys = append(keys, jose.JSONWebKey{Key: second.Public(), KeyID: "2"})
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"keys": keys})
	}))
	defer server.Close()
	authority := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg := config.Default().Auth.OAuth2
	cfg.ResourceServer, cfg.Issuer, cfg.TLS.CACertFile = "rabbitmq", server.URL+"/realm/", authority
	v, err := New(cfg, slog.New(slog.NewTextHandler(io.Discard, nil)))
	if err != nil {
		t.Fatal(err)
	}
	check := func(key any, id string, ok bool, questions int32) {
		t.Helper()
		token, err := v.Verify(t.Context(), sign(t, key, jose.ES256, id))
		if (err == nil) != ok || ok && token.User != "a" || asked.Load() != questions {
			t.Errorf("key %s: %+v, %v after %d questions", id, token, err, asked.Load())
		}
	}
	check(first, "1", true, 1)
	check(first, "1", true, 1)
	check(stranger, "1", false, 1)
	check(second, "2", false, 1) // asked a moment ago
	later := func() { v.keys.asked = v.keys.asked.Add(-2 * minFetchInterval) }
	later()
	check(second, "2", true, 2)
	if _, err := v.Verify(t.Context(), sign(t, []byte(strings.Repeat("x", 32)), jose.HS256, "1")); err == nil {
		t.Error("accepted an algorithm that was not asked for")
	}
	down.Store(true)
	later()
	v.keys.got = v.keys.got.Add(-2 * keyCacheTTL)
	check(first, "1", true, 2)
	if _, err := v.Verify(t.Context(), sign(t, stranger, jose.ES256, "3")); !errors.Is(err, ErrKeys) || !strings.Contains(err.Error(), "status 502") {
		t.Errorf("a key that cannot be had: %v", err)
	}
	if !slices.Contains(cfg.Algorithms, "ES256") {
		t.Error("ES256 is not accepted by default")
	}
}
