package config

import (
	"fmt"
	"strings"
	"testing"
)

// keepsSecret fails if the log or rabbitmqctl environment would show a part of the password hunter2.
func keepsSecret(t *testing.T, text string) {
	t.Helper()
	c, warnings, err := readFiles(text)
	said := fmt.Sprint(warnings, err)
	if err == nil {
		said += fmt.Sprint(c.Settings())
	}
	if strings.Contains(said, "hunt") || strings.Contains(said, "ter2") {
		t.Fatalf("%s\nshows the password: %.500s", text, said)
	}
}

// Wherever a bracket, quote or comma is missing or doubled, or the file ends.
func TestTyposInTermsShowNoPassword(t *testing.T) {
	for i, c := range handWritten {
		if strings.ContainsRune(`[]{}<>"',.%`, c) {
			keepsSecret(t, handWritten[:i])
			keepsSecret(t, handWritten[:i]+handWritten[i+1:])
			keepsSecret(t, handWritten[:i+1]+handWritten[i:])
		}
	}
}

func TestOtherSyntaxShowsNoPassword(t *testing.T) {
	for _, key := range []string{"default_pass", "ssl_options.password", "default_users.ops.password", "auth_ldap.other_bind.password",
		"management.oauth_client_secret", "management.oauth_resource_servers.1.oauth_client_secret"} {
		for _, form := range []string{"%s:%s", "%s: %s", "%s %s", `"%s":"%s",`, `{%s,<<"%s">>},`, "[server]\n%s = %s"} {
			for _, password := range []string{"hunter2", "hunter2==", "hunt..ter2=x", `hunt"ter2`} {
				keepsSecret(t, fmt.Sprintf(form, key, password))
			}
		}
	}
}

func TestURLsShowNoPassword(t *testing.T) {
	for _, key := range []string{"auth_http.user_path", "auth_oauth2.issuer", "auth_oauth2.jwks_uri", "management.oauth_provider_url"} {
		for _, url := range []string{"https://ops:hunter2@a/", "http://ops:hunter2@a/", "ops:hunter2@a", "https://ops:hunt%ter2@a", "htps://o:hunt@ter2@a"} {
			keepsSecret(t, key+" = "+url)
		}
	}
	const url = "https://ops:hunter2@a/"
	if got := mustParse(t, "auth_http.user_path = "+url).Auth.HTTP.UserPath; got != url {
		t.Errorf("the node would ask %s", got)
	}
}
