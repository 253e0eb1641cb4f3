package config

import (
	"strings"
	"testing"
)

const tokensAccepted = "auth_backends.1 = oauth2\nauth_oauth2.resource_server_id = main\nauth_oauth2.issuer = https://sso.example.com/\n"

func TestSignOnOfSeveralResourceServers(t *testing.T) {
	c := mustParse(t, tokensAccepted, "management.oauth_enabled = true", "management.oauth_client_id = all", "management.oauth_client_secret = s",
		"auth_oauth2.resource_servers.1.id = own", "auth_oauth2.resource_servers.1.oauth_provider_id = p", "auth_oauth2.resource_servers.2.id = off",
		"auth_oauth2.oauth_providers.p.issuer = https://p.example.com", "auth_oauth2.oauth_providers.p.token_endpoint = https://p.example.com/t",
		"management.oauth_resource_servers.own.label = Own", "management.oauth_resource_servers.own.oauth_client_id = other",
		"management.oauth_authorization_endpoint_params.resource = urn:all",
		"management.oauth_resource_servers.own.oauth_authorization_endpoint_params.resource = urn:own",
		"management.oauth_resource_servers.2.id = off", "management.oauth_resource_servers.2.disabled = true")
	all := c.SignOnProviders()
	if len(all) != 2 {
		t.Fatalf("providers: %+v", all)
	}
	want := SignOnClient{"https://sso.example.com/", "https://sso.example.com/.well-known/openid-configuration", "all", "s", "openid profile", "", "urn:all"}
	if all[0].SignOnClient != want || all[0].Label != "main" {
		t.Errorf("the first: %+v", all[0])
	}
	want = SignOnClient{"https://p.example.com", "https://p.example.com/.well-known/openid-configuration", "other", "", "openid profile", "", "urn:own"}
	if all[1].SignOnClient != want || all[1].Label != "Own" || all[1].Endpoints.Token != "https://p.example.com/t" {
		t.Errorf("the one with a client of its own: %+v", all[1])
	}
}

// The node starts, and its console takes passwords.
func TestSignOnThatCannotWork(t *testing.T) {
	const on = "management.oauth_enabled = true\n"
	for text, want := range map[string]string{
		on:                               "no entry of auth_backends is oauth2",
		tokensAccepted + on:              "set management.oauth_client_id",
		"management.oauth_client_id = a": "no effect without management.oauth_enabled",
		"management.oauth_provider_url = javascript:x":                        "is not the URL of a service",
		"management.oauth_response_type = token":                              "is not one of code",
		tokensAccepted + on + "management.oauth_resource_servers.x.label = X": "no such resource server",
	} {
		c, warnings, err := Parse("f", []byte(text))
		if err != nil || len(warnings) == 0 || !strings.Contains(warnings[0].Text, want) || len(c.SignOnProviders()) > 0 {
			t.Errorf("%q: error %v, warnings %v; want %q", text, err, warnings, want)
		}
	}
}
