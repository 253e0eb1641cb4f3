package oauthtoken

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/broker/config"
)

// checkIssuer refuses a token whose claim iss names neither the configured issuer, nor a name in that issuer's discovery document, nor an
// additional issuer. The signature does not prove the issuer, because some providers sign for all their tenants with the same keys
// (RFC 9068, section 4).
func (v *Verifier) checkIssuer(ctx context.Context, claims map[string]any) error {
	if !v.cfg.ChecksIssuer() {
		return nil
	}
	claimed, _ := claims["iss"].(string)
	isClaimed := func(name string) bool {
		return claimed != "" && strings.TrimSuffix(name, "/") == strings.TrimSuffix(claimed, "/")
	}
	additional := strings.Fields(v.cfg.AdditionalIssuers)
	if (v.cfg.Issuer != "" && isClaimed(v.cfg.Issuer)) || slices.ContainsFunc(additional, isClaimed) {
		return nil
	}
	discovered, err := v.keys.discoveredNames(ctx)
	if err != nil || slices.ContainsFunc(discovered, isClaimed) {
		return err
	}
	if claimed == "" {
		return fmt.Errorf("the token names no issuer (iss); to accept such tokens, and those of any issuer with the same keys, set %s = %s",
			v.issuersKey, config.AnyIssuer)
	}
	return fmt.Errorf("the token is from the issuer %q (iss), which this node does not trust; if that issuer is yours, set %s = %s",
		clip(claimed), v.issuersKey, strings.Join(append(additional, clip(claimed)), " "))
}

// discoveredNames returns the names in the issuer's discovery document. If tokens have only used keys from files so far, the document
// is fetched now.
func (k *keys) discoveredNames(ctx context.Context) ([]string, error) {
	if p := k.cachedPublication(); p.keys != nil || k.cfg.Issuer == "" || k.cfg.JWKS != "" {
		return p.names, nil
	}
	// asking is a lock that is held while the issuer is asked.
	select {
	case k.asking <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrKeys, ctx.Err())
	}
	defer func() { <-k.asking }()
	k.refresh(ctx) // it logs a failure, after which only the configured names count
	return k.cachedPublication().names, nil
}
