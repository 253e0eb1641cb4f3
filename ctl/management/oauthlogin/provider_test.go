package oauthlogin

import (
	"net/url"
	"slices"
	"testing"
)

func TestResourceIsSentOnlyIfConfigured(t *testing.T) {
	for configured, want := range map[string][]string{"": nil, "urn:mq": {"urn:mq"}} {
		var p Provider
		p.cfg.Resource, p.cfg.ResourceParameter = "api://mq", configured
		p.cfg.Endpoints.Authorization, p.cfg.Endpoints.Token = "https://sso/authorize", "https://sso/token"
		beginning, err := p.Begin(t.Context(), "https://mq/")
		if err != nil {
			t.Fatal(err)
		}
		at, err := url.Parse(beginning.URL)
		if err != nil || !slices.Equal(at.Query()["resource"], want) || at.Query().Get("audience") != "api://mq" {
			t.Errorf("with %q the sign-in begins at %s", configured, beginning.URL)
		}
	}
}
