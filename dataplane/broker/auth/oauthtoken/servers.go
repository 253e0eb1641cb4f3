package oauthtoken

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/go-jose/go-jose/v4/jwt"
)

// verifyForAudience verifies a token with the keys and scopes of the resource server that its audience (aud) names. The audience is read
// before the signature is checked, which is safe because it only selects the keys.
func (v *Verifier) verifyForAudience(ctx context.Context, signed *jwt.JSONWebToken) (*Token, error) {
	var claims map[string]any
	if err := signed.UnsafeClaimsWithoutVerification(&claims); err != nil {
		return nil, fmt.Errorf("read the token: %w", err)
	}
	var named []*Verifier
	for _, server := range append([]*Verifier{v}, v.otherServers...) {
		if server.cfg.ResourceServer != "" && slices.Contains(words(claims["aud"]), server.cfg.ResourceServer) {
			named = append(named, server)
		}
	}
	switch {
	case len(named) == 1:
		return named[0].verify(ctx, signed)
	case len(named) > 1:
		return nil, errors.New("the token's audience (aud) names several of this cluster's resource servers; it must name one")
	case v.cfg.ResourceServer == "":
		return nil, errors.New("the token is not for this cluster: its audience (aud) names none of auth_oauth2.resource_servers")
	}
	return v.verify(ctx, signed)
}
