package oauthlogin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"warren/dataplane/broker/auth/oauthtoken"
)

// descriptionTTL is how long a provider's discovery document is cached.
const descriptionTTL = time.Minute

// description holds a provider's endpoints, from its discovery document (OpenID Connect Discovery). read is when it was fetched.
type description struct {
	Authorization string `json:"authorization_endpoint"`
	Token         string `json:"token_endpoint"`
	Revocation    string `json:"revocation_endpoint"`
	EndSession    string `json:"end_session_endpoint"`

	read time.Time
}

// describe returns the provider's endpoints. Configured endpoints take precedence, and if both the authorization and the token endpoint are
// configured, no document is fetched.
func (p *Provider) describe(ctx context.Context) (*description, error) {
	if d := p.cachedDescription.Load(); d != nil && time.Since(d.read) < descriptionTTL {
		return d, nil
	}
	own := p.cfg.Endpoints
	d := &description{read: time.Now()}
	if own.Authorization == "" || own.Token == "" {
		if err := oauthtoken.FetchDocument(ctx, p.client, p.cfg.MetadataURL, d); err != nil {
			return nil, fmt.Errorf("read the provider's description: %w", err)
		}
	}
	d.Authorization = cmp.Or(own.Authorization, d.Authorization)
	d.Token = cmp.Or(own.Token, d.Token)
	d.EndSession = cmp.Or(own.EndSession, d.EndSession)
	// The browser navigates to these addresses, and would execute a javascript: URL.
	if !isWebAddress(d.Authorization) || !isWebAddress(d.Token) || d.EndSession != "" && !isWebAddress(d.EndSession) {
		return nil, errors.New("the provider's description lacks an endpoint, or has one that is no web address; " +
			"check management.oauth_metadata_url")
	}
	p.cachedDescription.Store(d)
	return d, nil
}

func isWebAddress(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Host != ""
}
