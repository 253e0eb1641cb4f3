package oauthlogin

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2"

	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/broker/config"
)

// requestTimeout bounds one request to a provider.
const requestTimeout = 5 * time.Second

// ErrRefused means that the provider has answered, but issues no token for this code or refresh token. Retrying does not help.
var ErrRefused = errors.New("the provider refuses the sign-in")

// Provider is the OAuth 2 provider at which the users of one resource server sign in.
type Provider struct {
	cfg               config.SignOnProvider
	client            *http.Client
	cachedDescription atomic.Pointer[description]
	requestForm       atomic.Pointer[requestForm] // nil until a token request has succeeded or been refused
}

// New returns the configured providers, without contacting them.
func New(all []config.SignOnProvider, log *slog.Logger) ([]*Provider, error) {
	var providers []*Provider
	for _, cfg := range all {
		secure, err := clienttls.OpenService("auth_oauth2.https", cfg.TLS, log)
		if err != nil {
			return nil, err
		}
		providers = append(providers, &Provider{cfg: cfg, client: &http.Client{
			Transport: secure.Transport(&http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}),
			Timeout:   requestTimeout, CheckRedirect: checkRedirect,
		}})
	}
	return providers, nil
}

// checkRedirect follows redirects only for GET requests, which fetch the discovery document, and never from https to http. Requests with
// the client secret thus go only to the endpoints that the document names.
func checkRedirect(r *http.Request, via []*http.Request) error {
	if via[0].Method != http.MethodGet || len(via) > 3 || via[0].URL.Scheme == "https" && r.URL.Scheme != "https" {
		return http.ErrUseLastResponse
	}
	return nil
}

// Config returns the provider's settings.
func (p *Provider) Config() config.SignOnProvider { return p.cfg }

// AuthRequest is the start of a sign-in: the URL to which the browser goes, and the state and PKCE verifier that the page must keep until it
// returns.
type AuthRequest struct {
	URL      string `json:"url"`
	State    string `json:"state"`
	Verifier string `json:"verifier"`
}

// Tokens are what a sign-in yields.
type Tokens struct {
	Access    string `json:"access_token"`
	Refresh   string `json:"refresh_token,omitempty"`
	ID        string `json:"id_token,omitempty"`
	ExpiresIn int64  `json:"expires_in,omitempty"` // seconds
}

// flow returns the configuration of the authorization code flow, with the provider's current endpoints.
func (p *Provider) flow(ctx context.Context, callback string) (*oauth2.Config, error) {
	d, err := p.describe(ctx)
	if err != nil {
		return nil, err
	}
	return &oauth2.Config{
		ClientID: p.cfg.ID, ClientSecret: string(p.cfg.Secret), Scopes: strings.Fields(p.cfg.Scopes), RedirectURL: callback,
		// Clients that were registered for RabbitMQ's page send their secret in the body.
		Endpoint: oauth2.Endpoint{AuthURL: d.Authorization, TokenURL: d.Token, AuthStyle: oauth2.AuthStyleInParams},
	}, nil
}

// Begin starts a sign-in after which the provider sends the browser to callback.
func (p *Provider) Begin(ctx context.Context, callback string) (AuthRequest, error) {
	flow, err := p.flow(ctx, callback)
	if err != nil {
		return AuthRequest{}, err
	}
	b := AuthRequest{State: rand.Text(), Verifier: oauth2.GenerateVerifier()}
	// Auth0 issues a JWT only for an audience, and other providers ignore that parameter.
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(b.Verifier), oauth2.SetAuthURLParam("audience", p.cfg.Resource)}
	if p.cfg.ResourceParameter != "" {
		options = append(options, oauth2.SetAuthURLParam("resource", p.cfg.ResourceParameter))
	}
	b.URL = flow.AuthCodeURL(b.State, options...)
	return b, nil
}

// Finish exchanges the authorization code, with which the browser has returned, for tokens.
func (p *Provider) Finish(ctx context.Context, callback, code, verifier string) (Tokens, error) {
	flow, err := p.flow(ctx, callback)
	if err != nil {
		return Tokens{}, err
	}
	return p.redeem(ctx, callback, func(ctx context.Context) (*oauth2.Token, error) {
		return flow.Exchange(ctx, code, oauth2.VerifierOption(verifier))
	})
}

// Renew trades a refresh token for new tokens. home is the console's address.
func (p *Provider) Renew(ctx context.Context, home, refresh string) (Tokens, error) {
	flow, err := p.flow(ctx, "")
	if err != nil {
		return Tokens{}, err
	}
	return p.redeem(ctx, home, func(ctx context.Context) (*oauth2.Token, error) {
		return flow.TokenSource(ctx, &oauth2.Token{RefreshToken: refresh}).Token()
	})
}

// tokensOf converts the outcome of a token request. An OAuth error response with a status below 500 becomes ErrRefused.
func tokensOf(t *oauth2.Token, err error) (Tokens, error) {
	var answer *oauth2.RetrieveError
	switch {
	case errors.As(err, &answer) && answer.ErrorCode != "" && answer.Response.StatusCode < http.StatusInternalServerError:
		return Tokens{}, fmt.Errorf("%w: %s", ErrRefused, cmp.Or(answer.ErrorDescription, answer.ErrorCode))
	case errors.As(err, &answer): // the response's text is withheld, since it may echo the request with the secret
		return Tokens{}, fmt.Errorf("ask the provider for a token: it answered with status %d", answer.Response.StatusCode)
	case err != nil:
		return Tokens{}, fmt.Errorf("ask the provider for a token: %w", err)
	}
	id, _ := t.Extra("id_token").(string) // only OpenID providers send one
	tokens := Tokens{Access: t.AccessToken, Refresh: t.RefreshToken, ID: id}
	if !t.Expiry.IsZero() {
		tokens.ExpiresIn = max(1, int64(time.Until(t.Expiry).Round(time.Second)/time.Second))
	}
	return tokens, nil
}

// End revokes the refresh token, if the provider supports that. It returns the provider's logout URL, which sends the browser on to home,
// or "" if the provider has none. The URL is returned even if the revocation fails.
func (p *Provider) End(ctx context.Context, t Tokens, home string) (string, error) {
	d, err := p.describe(ctx)
	if err != nil {
		return "", err
	}
	if d.Revocation != "" && t.Refresh != "" {
		err = p.revoke(ctx, d.Revocation, t.Refresh)
	}
	at, malformed := url.Parse(d.EndSession)
	if d.EndSession == "" || malformed != nil {
		return "", err
	}
	query := at.Query()
	query.Set("client_id", p.cfg.ID)
	query.Set("post_logout_redirect_uri", home)
	if t.ID != "" {
		query.Set("id_token_hint", t.ID)
	}
	at.RawQuery = query.Encode()
	return at.String(), err
}

func (p *Provider) revoke(ctx context.Context, at, refresh string) error {
	form := url.Values{"token": {refresh}, "token_type_hint": {"refresh_token"}, "client_id": {p.cfg.ID}}
	if p.cfg.Secret != "" {
		form.Set("client_secret", string(p.cfg.Secret))
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, at, strings.NewReader(form.Encode()))
	if err != nil {
		return fmt.Errorf("revoke the refresh token: %w", err)
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	answer, err := p.client.Do(request)
	if err != nil {
		return fmt.Errorf("revoke the refresh token: %w", err)
	}
	defer answer.Body.Close()
	if answer.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("revoke the refresh token: the provider answered with status %d", answer.StatusCode)
	}
	return nil
}
