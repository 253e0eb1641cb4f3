package oauthlogin

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"golang.org/x/oauth2"
)

// A provider may demand the header Origin of a client that is registered as a single-page application, and refuse it
// from any other. The configuration does not say which kind the client is, so the node finds out.

// manner is how the node asks for tokens.
type manner struct {
	origin bool // with that header, as a page would
	proven bool // it has yielded a token
}

// redeem asks for tokens on behalf of the page at an address, and in the other manner if the provider refuses.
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
			p.manner.Store(&manner{origin: origin, proven: true})
		}
		return token, err
	}
	first, known := manner{origin: p.cfg.Secret == ""}, p.manner.Load()
	if known != nil {
		first = *known
	}
	token, err := try(first.origin)
	answer, answered := errors.AsType[*oauth2.RetrieveError](err)
	if !answered || answer.Response.StatusCode >= http.StatusInternalServerError || first.proven && answer.ErrorCode == "invalid_grant" {
		return tokensOf(token, err)
	}
	if token, again := try(!first.origin); again == nil {
		return tokensOf(token, nil)
	}
	if !first.proven { // the first attempt may have used the code up, so the next sign-in begins with the other manner
		p.manner.CompareAndSwap(known, &manner{origin: !first.origin})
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
