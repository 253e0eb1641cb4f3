package oauthtoken

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
)

func TestTokenMustNameAKnownIssuer(t *testing.T) {
	key := newKey(t)
	file := pemFile(t, "PUBLIC KEY", must.Value(x509.MarshalPKIXPublicKey(key.Public()))(t))
	provider := site(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/keys" {
			offer(w, jose.JSONWebKey{Key: key.Public(), KeyID: "published"})
			return
		}
		fmt.Fprint(w, `{"issuer":"https://public/ours","access_token_issuer":"urn:ours","jwks_uri":"https://sso/keys"}`)
	})
	const ours, keys, remedy = "https://sso/ours", "https://sso/keys", "set warren.oauth2.additional_issuers = "
	for _, tc := range []struct {
		issuer, jwks, additional string
		claim                    any
		fault                    string
	}{
		{ours, "", "", ours, ""},
		{ours, "", "", ours + "/", ""},
		{ours, "", "", "https://public/ours", ""},
		{ours, "", "", "urn:ours", ""},
		{ours, "", "", "https://sso/theirs", remedy + "https://sso/theirs"},
		{ours, "", "", ours + "2", remedy},
		{ours, "", "", nil, remedy + "any"},
		{ours, "", "", []string{ours}, remedy + "any"},
		{ours, "", "urn:a urn:b", "urn:b", ""},
		{ours, "", "urn:a urn:b", "urn:c", remedy + "urn:a urn:b urn:c"},
		{ours, "", "any", nil, ""},
		{ours, keys, "", ours, ""},
		{ours, keys, "", "https://sso/theirs", remedy},
		{"", keys, "urn:a", "urn:a", ""},
		{"", keys, "urn:a", "/", remedy},
		{"", keys, "", "urn:unknown", ""},
	} {
		for _, id := range []string{"published", "file"} {
			t.Run(fmt.Sprint(tc, id), func(t *testing.T) {
				v := must.Value(newVerifier(func(c *config.OAuth2) {
					c.Issuer, c.JWKS, c.AdditionalIssuers, c.SigningKeys = tc.issuer, tc.jwks, tc.additional, map[string]string{"file": file}
				}))(t)
				v.keys.client.Transport = provider
				verify(t, v, signAs(t, tc.claim, key, jose.ES256, id), tc.fault)
			})
		}
	}
}
