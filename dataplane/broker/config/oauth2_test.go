package config

import (
	"slices"
	"strings"
	"testing"
)

// Providers may share their keys, so the additional issuers of one must not count for another.
func TestAdditionalIssuersBelongToTheirProvider(t *testing.T) {
	c := mustParse(t, tokensAccepted, "warren.oauth2.additional_issuers = urn:general",
		"auth_oauth2.oauth_providers.p.issuer = https://p", "warren.oauth2.providers.p.additional_issuers = urn:p",
		"auth_oauth2.oauth_providers.q.issuer = https://q", "auth_oauth2.resource_servers.1.id = plain",
		"auth_oauth2.resource_servers.2.oauth_provider_id = p", "auth_oauth2.resource_servers.3.oauth_provider_id = q")
	var got []string
	for _, o := range c.Auth.OAuth2.ResourceServers() {
		got = append(got, o.AdditionalIssuers)
	}
	if want := []string{"urn:general", "urn:general", "urn:p", ""}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	_, _, err := Parse("f", []byte(tokensAccepted+"warren.oauth2.providers.x.additional_issuers = urn:x"))
	if err == nil || !strings.Contains(err.Error(), "no provider of that name") {
		t.Errorf("issuers of an unknown provider: %v", err)
	}
}

func TestKeysWithoutAnIssuerGetAWarning(t *testing.T) {
	const keys = "auth_backends.1 = oauth2\nauth_oauth2.resource_server_id = main\nauth_oauth2.jwks_uri = https://sso/keys\n"
	for line, want := range map[string]int{"": 1, "auth_oauth2.issuer = https://sso": 0, "warren.oauth2.additional_issuers = any": 0} {
		if _, warnings, err := Parse("f", []byte(keys+line)); err != nil || len(warnings) != want {
			t.Errorf("with %q: error %v, warnings %v", line, err, warnings)
		}
	}
}

func TestSharedKeysNeedAnIssuer(t *testing.T) {
	const (
		server   = "auth_backends.1 = oauth2\nauth_oauth2.resource_server_id = main\n"
		keys     = "auth_oauth2.jwks_url = https://login.microsoftonline.com/tenant/discovery/v2.0/keys\n"
		provider = "auth_oauth2.default_oauth_provider = p\nauth_oauth2.oauth_providers.p.jwks_uri = https://Login.Windows.net/common/discovery/keys\n"
	)
	for text, refused := range map[string]bool{
		keys:     true,
		provider: true,
		keys + "auth_oauth2.issuer = https://sts.windows.net/tenant/":                       false,
		keys + "warren.oauth2.additional_issuers = any":                                     false,
		provider + "auth_oauth2.oauth_providers.p.issuer = https://sts.windows.net/tenant/": false,
		"auth_oauth2.jwks_uri = https://own.blob.core.windows.net/keys.json":                false,
	} {
		_, _, err := Parse("f", []byte(server+text))
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "auth_oauth2.issuer = ") {
			t.Errorf("with %q: error %v", text, err)
		}
	}
}
