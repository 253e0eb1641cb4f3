package oauthtoken

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"warren/dataplane/broker/config"
)

// Verifier checks tokens. All methods may be called from any goroutine.
type Verifier struct {
	cfg          config.OAuth2
	algorithms   []jose.SignatureAlgorithm
	keys         *keys
	issuersKey   string      // the configuration key of cfg.AdditionalIssuers, for errors
	otherServers []*Verifier // the verifiers of the further resource servers in cfg.Others
}

// New makes a verifier. It asks the issuer for nothing before it needs a key. Error: a file that the configuration names cannot be used.
func New(cfg config.OAuth2, log *slog.Logger) (*Verifier, error) {
	k, err := newKeys(cfg, log)
	if err != nil {
		return nil, err
	}
	v := &Verifier{cfg: cfg, keys: k, issuersKey: config.AdditionalIssuersKey}
	for _, name := range cfg.Algorithms {
		v.algorithms = append(v.algorithms, jose.SignatureAlgorithm(name))
	}
	for _, other := range cfg.Others {
		server, err := New(other, log)
		if err != nil {
			return nil, fmt.Errorf("resource server %s: %w", other.ResourceServer, err)
		}
		if other.Issuer != cfg.Issuer || other.JWKS != cfg.JWKS { // it has an oauth_provider_id
			server.issuersKey = strings.Replace(config.ProviderIssuersKey, "*", "PROVIDER", 1)
		}
		v.otherServers = append(v.otherServers, server)
	}
	return v, nil
}

// IsToken reports whether a text has the form of a signed token: three parts, of which the first is a JSON object in base64 and so begins
// with "ey". Other passwords need not be verified.
func IsToken(text string) bool { return strings.Count(text, ".") == 2 && strings.HasPrefix(text, "ey") }

// Verify checks a token and returns its contents. The error says what is wrong, and never contains the token. It is ErrKeys if the issuer
// could not be asked for its keys.
func (v *Verifier) Verify(ctx context.Context, token string) (*Token, error) {
	signed, err := jwt.ParseSigned(token, v.algorithms)
	if err != nil {
		return nil, fmt.Errorf("read the token: %w", err)
	}
	if len(v.otherServers) > 0 {
		return v.verifyForAudience(ctx, signed)
	}
	return v.verify(ctx, signed)
}

// verify checks a token's signature, issuer and claims by the settings of this one resource server.
func (v *Verifier) verify(ctx context.Context, signed *jwt.JSONWebToken) (*Token, error) {
	id := signed.Headers[0].KeyID
	if id == "" {
		id = v.cfg.DefaultKey
	}
	if id == "" {
		return nil, errors.New("the token does not name its key (kid); set auth_oauth2.default_key")
	}
	key, err := v.keys.find(ctx, id)
	if err != nil {
		return nil, err
	}
	var claims map[string]any
	if err := signed.Claims(key, &claims); err != nil {
		return nil, fmt.Errorf("check the token's signature with the key %q: %w", clip(id), err)
	}
	if err := v.checkIssuer(ctx, claims); err != nil {
		return nil, err
	}
	return tokenFromClaims(&v.cfg, claims, time.Now())
}
