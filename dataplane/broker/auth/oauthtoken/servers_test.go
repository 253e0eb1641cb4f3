package oauthtoken

import (
	"crypto/ecdsa"
	"crypto/x509"
	"log/slog"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
)

func TestSeveralResourceServers(t *testing.T) {
	shared, own := newKey(t), newKey(t)
	file := func(key *ecdsa.PrivateKey) string {
		return pemFile(t, "PUBLIC KEY", must.Value(x509.MarshalPKIXPublicKey(key.Public()))(t))
	}
	c, _, err := config.Parse("f", []byte("auth_backends.1 = oauth2\nauth_oauth2.signing_keys.k = "+file(shared)+`
auth_oauth2.resource_servers.1.id = prod
auth_oauth2.resource_servers.dev.scope_prefix = d/
auth_oauth2.resource_servers.2.id = partner
auth_oauth2.resource_servers.2.oauth_provider_id = theirs
auth_oauth2.oauth_providers.theirs.jwks_uri = https://partner.example/keys`))
	if err != nil {
		t.Fatal(err)
	}
	partner := &c.Auth.OAuth2.Others[1]
	if partner.JWKS == "" || partner.SigningKeys != nil {
		t.Fatalf("the partner's keys are not its provider's alone: %+v", partner)
	}
	partner.JWKS, partner.SigningKeys = "", map[string]string{"k": file(own)} // so that nobody is asked
	v := must.Value(New(c.Auth.OAuth2, slog.New(slog.DiscardHandler)))(t)
	token := func(key *ecdsa.PrivateKey, audience ...string) string {
		signer := must.Value(jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "k"}}, nil))(t)
		return must.Value(jwt.Signed(signer).Claims(map[string]any{
			"aud": audience, "sub": "a", "exp": time.Now().Add(time.Hour).Unix(), "scope": "prod.tag:monitoring d/tag:management",
		}).Serialize())(t)
	}
	for audience, tag := range map[string]string{"prod": "monitoring", "dev": "management"} {
		if got, err := v.Verify(t.Context(), token(shared, audience)); err != nil || len(got.Tags) != 1 || got.Tags[0] != tag {
			t.Errorf("%s: got %+v, %v; want only the tag %s", audience, got, err, tag)
		}
	}
	verify(t, v, token(own, "partner"), "")
	verify(t, v, token(shared, "partner"), "signature")
	verify(t, v, token(own, "prod"), "signature")
	verify(t, v, token(shared, "prod", "dev"), "names several")
	verify(t, v, token(shared, "other"), "names none")
	verify(t, v, token(shared, ""), "names none")
}
