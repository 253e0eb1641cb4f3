package accounts

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"warren/dataplane/broker/auth/oauthtoken"
	"warren/dataplane/broker/config"
	"warren/dataplane/door"
)

// issuer is the OAuth 2 backend. It accepts access tokens as passwords.
type issuer struct{ verifier *oauthtoken.Verifier }

func newIssuer(cfg config.OAuth2, log *slog.Logger) (*issuer, error) {
	v, err := oauthtoken.New(cfg, log)
	return &issuer{v}, err
}

func (i *issuer) logIn(ctx context.Context, _, password string, _ Device) (*Account, error) {
	if !oauthtoken.IsToken(password) {
		return nil, nil
	}
	token, err := i.verifier.Verify(ctx, password)
	if err != nil {
		return nil, err
	}
	h := &tokenLogin{verifier: i.verifier}
	h.token.Store(&heldToken{Token: token})
	return &Account{Name: token.User, Tags: token.Tags, Rights: h, Credential: h}, nil
}

// tokenLogin is the login of a user with an access token. It implements door.Rights and door.ExpiringCredential from the current token.
type tokenLogin struct {
	verifier *oauthtoken.Verifier
	token    atomic.Pointer[heldToken]
}

// heldToken is a token with its cache of granted permissions. They are kept together so that no cached grant survives a renewal.
type heldToken struct {
	*oauthtoken.Token
	answers answers
}

// Allows implements door.Rights.
func (h *tokenLogin) Allows(q door.PermissionQuery) bool {
	token := h.token.Load()
	if token.answers.has(q) {
		return true
	}
	if !time.Now().Before(token.Expires) || !token.Allows(q) {
		return false
	}
	token.answers.add(q, token.Expires)
	return true
}

// Expires implements door.ExpiringCredential.
func (h *tokenLogin) Expires() time.Time { return h.token.Load().Expires }

// Renew implements door.ExpiringCredential.
func (h *tokenLogin) Renew(ctx context.Context, secret string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if !oauthtoken.IsToken(secret) {
		return errors.New("it is not an access token")
	}
	token, err := h.verifier.Verify(ctx, secret)
	if err != nil {
		return err
	}
	if old := h.token.Load().User; token.User != old {
		return fmt.Errorf("the new token belongs to another user: %s instead of %s", token.User, old)
	}
	h.token.Store(&heldToken{Token: token})
	return nil
}
