package oauthlogin

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"golang.org/x/oauth2"
)

// An OAuth provider may require the Origin header in the token requests of a client that is registered as a single-page application, and
// reject that header from any other client. The configuration does not say which kind the client is, so the node tries both forms and
// remembers the one that works.

// requestForm is the form of token request that the node tries first.
type requestForm struct {
	origin bool // send the Origin header, as a browser would
	proven bool // this form has yielded a token before
}

// redeem requests tokens on behalf of the console at the URL page. If the provider refuses, it tries again with the opposite choice for the
// Origin header.
func (p *Provider) redeem(ctx context.Context, page string, ask func(context.Context) (*oauth2.Token, error)) (Tokens, error) {
	at, err := url.Parse(page)
	if err != nil {
		return Tokens{}, err
	}
	try := func(origin bool) (*oauth2.Token, error) {
		client := *p.client
		if origin {
			client.Transport = withOrigin{client.Transport, at.Scheme + "://" + at.Host}
		}
		token, err := ask(context.WithValue(ctx, oauth2.HTTPClient, &client))
		if err == nil {
			p.requestForm.Store(&requestForm{origin: origin, proven: true})
		}
		return token, err
	}
	first, known := requestForm{origin: p.cfg.Secret == ""}, p.requestForm.Load()
	if known != nil {
		first = *known
	}
	token, err := try(first.origin)
	// The other form can help only after a refusal. If a proven form gets invalid_grant, the code or token itself is bad.
	answer, answered := errors.AsType[*oauth2.RetrieveError](err)
	if !answered || answer.Response.StatusCode >= http.StatusInternalServerError || first.proven && answer.ErrorCode == "invalid_grant" {
		return tokensOf(token, err)
	}
	if token, again := try(!first.origin); again == nil {
		return tokensOf(token, nil)
	}
	if !first.proven { // the first attempt may have used up the code, so the next sign-in starts with the other form
		p.requestForm.CompareAndSwap(known, &requestForm{origin: !first.origin})
	}
	return tokensOf(nil, err)
}

type withOrigin struct {
	next   http.RoundTripper
	origin string
}

// RoundTrip implements http.RoundTripper.
func (w withOrigin) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Origin", w.origin)
	return w.next.RoundTrip(r)
}
