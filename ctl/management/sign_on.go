package management

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"slices"

	"warren/ctl/management/oauthlogin"
	"warren/metadata/base/bounds"
)

// This file has the endpoints with which the console signs a user in at an OAuth 2 provider. The page asks begin for the provider's URL,
// and sends the browser there. The browser returns with a code, which the page trades for tokens at the endpoint tokens; end signs the user
// out. Package oauthlogin talks to the provider. A resource server is the audience for which a token is issued, and identifies the provider
// in each step.

// callbackPath is the OAuth redirect path of the console. It is the same as RabbitMQ's, so that existing client registrations keep working.
const callbackPath = "js/oidc-oauth/login-callback.html"

// signOnPath is the common prefix of the endpoints for the steps of a single sign-on.
const signOnPath = "auth/sign-on/"

func signOnEndpoints() []endpoint {
	return []endpoint{
		{"auth", []method{get(anyUser, "the ways to sign in to the console", (*request).authSettings)}},
		{signOnPath + "begin", []method{post(anyUser, "where the console signs in at an OAuth 2 provider", (*request).beginSignOn)}},
		{signOnPath + "tokens", []method{post(anyUser, "trades the provider's code or refresh token for tokens", (*request).signOnTokens)}},
		{signOnPath + "end", []method{post(anyUser, "revokes the refresh token, and says where to sign out", (*request).endSignOn)}},
	}
}

// authSettings returns the console's login options. It also reports whether the request carried a token: the console sends none here, so a
// proxy must have added it.
func (r *request) authSettings() (any, error) {
	settings := signOnSettings(r.api.cfg)
	if _, given := r.bearerToken(); given {
		settings["warren_token_added"] = true
	}
	return settings, nil
}

// signOnSettings returns the OAuth settings with RabbitMQ's field names, without the client secret.
func signOnSettings(cfg Config) map[string]any {
	if len(cfg.Providers) == 0 {
		return map[string]any{"oauth_enabled": false}
	}
	servers := map[string]any{}
	for _, provider := range cfg.Providers {
		p := provider.Config()
		logon := "sp_initiated"
		if p.BeginsAtProvider() {
			logon = p.Logon
		}
		servers[p.Resource] = map[string]string{
			"id": p.Resource, "label": p.Label, "oauth_provider_url": withoutUserinfo(p.ProviderURL), "oauth_client_id": p.ID,
			"oauth_scopes": p.Scopes, "oauth_initiated_logon_type": logon,
		}
	}
	settings := map[string]any{
		"oauth_enabled": true, "oauth_resource_servers": servers, "oauth_disable_basic_auth": cfg.SignOn.HidesPassword || cfg.TokensOnly,
	}
	for name, value := range map[string]string{
		"oauth_client_id": cfg.SignOn.ID, "oauth_scopes": cfg.SignOn.Scopes, "oauth_initiated_logon_type": cfg.SignOn.Logon,
	} {
		if value != "" {
			settings[name] = value
		}
	}
	return settings
}

func withoutUserinfo(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	u.User = nil
	return u.String()
}

// signOnStep is the body of a step of a sign-in.
type signOnStep struct {
	Resource string `json:"resource"`
	Home     string `json:"home"` // the console's address as the browser knows it; the provider checks it
	Code     string `json:"code"`
	Verifier string `json:"verifier"`
	oauthlogin.Tokens
}

// signOnStep parses the body of a step and finds its provider. It then waits for a slot among the concurrent requests to that provider.
func (r *request) signOnStep() (*oauthlogin.Provider, signOnStep, error) {
	var step signOnStep
	if err := json.Unmarshal(r.raw, &step); err != nil {
		return nil, step, badRequest("the body must be a JSON object with the texts resource and home")
	}
	i := slices.IndexFunc(r.api.cfg.Providers, func(p *oauthlogin.Provider) bool {
		return p.Config().Resource == step.Resource && !p.Config().BeginsAtProvider()
	})
	if i < 0 {
		return nil, step, badRequest("this node begins no sign-in for the resource server %q; GET /api/auth lists those that it has",
			bounds.Clip(step.Resource, bounds.Name))
	}
	if home, err := url.Parse(step.Home); err != nil || home.Host == "" {
		return nil, step, badRequest("home must be the console's address, such as https://broker.example.com/")
	}
	return r.api.cfg.Providers[i], step, r.acquireShareFor(step.Resource, &r.api.admission.signOns, 1)
}

func (r *request) beginSignOn() (any, error) {
	p, step, err := r.signOnStep()
	if err != nil {
		return nil, err
	}
	beginning, err := p.Begin(r.Context(), step.Home+callbackPath)
	return beginning, providerFault(err)
}

// signOnTokens exchanges a refresh token, or an authorization code with its PKCE verifier, for tokens.
func (r *request) signOnTokens() (any, error) {
	p, step, err := r.signOnStep()
	var tokens oauthlogin.Tokens
	switch {
	case err != nil:
		return nil, err
	case step.Refresh != "":
		tokens, err = p.Renew(r.Context(), step.Home, step.Refresh)
	case step.Code != "" && step.Verifier != "":
		tokens, err = p.Finish(r.Context(), step.Home+callbackPath, step.Code, step.Verifier)
	default:
		return nil, badRequest("the body needs a code and its verifier, or a refresh_token")
	}
	return tokens, providerFault(err)
}

// endSignOn revokes the refresh token and returns the provider's logout URL. If there is such a URL, a failed revocation is only a warning.
func (r *request) endSignOn() (any, error) {
	p, step, err := r.signOnStep()
	if err != nil {
		return nil, err
	}
	at, err := p.End(r.Context(), step.Tokens, step.Home)
	if err != nil && at == "" {
		return nil, providerFault(err)
	}
	answer := map[string]string{"url": at}
	if err != nil {
		answer["warning"] = err.Error()
	}
	return answer, nil
}

func providerFault(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, oauthlogin.ErrRefused):
		return badRequest("%v", err)
	}
	return &fault{status: http.StatusBadGateway, kind: "provider_unavailable", reason: "the node could not " + err.Error()}
}

// providerLoginPage hands a token to the console, which then asks the API whose it is.
const providerLoginPage = `<!DOCTYPE html><html lang="en"><head><meta charset="utf-8"><title>Warren</title>
<meta name="access-token" content="%s"><script type="module" src="lib/arrive.js"></script></head><body></body></html>`

// serveProviderLogin handles a sign-on that begins at the provider, which posts a form with the access token to /login. It reports whether the
// request was such a form.
func (a *API) serveProviderLogin(w http.ResponseWriter, r *http.Request, path string) bool {
	expected := slices.ContainsFunc(a.cfg.Providers, func(p *oauthlogin.Provider) bool { return p.Config().BeginsAtProvider() })
	if path != "/login" || r.Method != http.MethodPost || !expected {
		return false
	}
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	req := &request{Request: r.WithContext(ctx), api: a}
	if err := req.readBody(w, smallBody); err != nil {
		a.answer(w, r, err)
		return true
	}
	form, _ := url.ParseQuery(string(req.raw)) // its other fields do not matter
	token := form.Get("access_token")
	if token == "" {
		a.answer(w, r, badRequest("the form needs the field access_token"))
		return true
	}
	for name, value := range a.cfg.Headers {
		w.Header().Set(name, value)
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	a.write(w, r, http.StatusOK, fmt.Appendf(nil, providerLoginPage, html.EscapeString(token)))
	return true
}
