package oauthtoken

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren/dataplane/broker/config"
	"warren/dataplane/door"
	"warren/metadata/base/bounds"
)

const (
	// maxScopes bounds the scopes of a token.
	maxScopes = 2048
	// maxSkew is how far the issuer's clock may be ahead.
	maxSkew = time.Minute
	// umaScopesPath is the path of the claim in which a requesting party token (UMA 2.0) has its scopes.
	umaScopesPath = "authorization.permissions.scopes"
)

// Token holds the contents of a verified access token.
type Token struct {
	User    string
	Tags    []string
	Expires time.Time
	scopes  []scope
	// claims holds the token's string claims, which fill the variables in scopes.
	claims map[string]string
}

// Allows says whether the token's scopes permit something.
func (t *Token) Allows(q door.PermissionQuery) bool {
	// A token needs no scope with routing keys for a delayed exchange, as in RabbitMQ. But if it has such scopes, they apply.
	if q.Delayed && !slices.ContainsFunc(t.scopes, func(s scope) bool { return s.hasRoutingKeysFor(q, t.claims) }) {
		q.Kind = door.KindExchange
	}
	return slices.ContainsFunc(t.scopes, func(s scope) bool { return s.allows(q, t.claims) })
}

// lastSecond is the end of the year 9999 in Unix time. Claims are capped at it, because much later times overflow.
const lastSecond = 253402300799

// checkNotBefore refuses a token whose claim nbf ("not before") lies in the future, or is not a number.
func checkNotBefore(nbf any, now time.Time) error {
	seconds, isNumber := nbf.(float64)
	if nbf != nil && !isNumber {
		return errors.New("the token's start time (nbf) is not a number")
	}
	if from := time.Unix(int64(max(0, min(seconds, lastSecond))), 0); now.Add(maxSkew).Before(from) {
		return fmt.Errorf("the token is not valid before %s (nbf); compare the clocks", from.UTC().Format(time.RFC3339))
	}
	return nil
}

// tokenFromClaims interprets the claims of a token whose signature is right.
func tokenFromClaims(cfg *config.OAuth2, claims map[string]any, now time.Time) (*Token, error) {
	expires, ok := claims["exp"].(float64)
	if !ok {
		return nil, errors.New("the token has no expiry time (exp)")
	}
	t := &Token{User: userOf(cfg.UsernameClaims, claims), Expires: time.Unix(int64(expires), 0)}
	if !now.Before(t.Expires) {
		return nil, fmt.Errorf("the token expired at %s", t.Expires.UTC().Format(time.RFC3339))
	}
	if err := checkNotBefore(claims["nbf"], now); err != nil {
		return nil, err
	}
	if cfg.VerifyAudience && !slices.Contains(words(claims["aud"]), cfg.ResourceServer) {
		return nil, fmt.Errorf("the token is not for this cluster: its audience (aud) does not include auth_oauth2.resource_server_id, %s", cfg.ResourceServer)
	}
	t.claims = map[string]string{}
	for name, value := range claims {
		if text, ok := value.(string); ok {
			t.claims[name] = text
		}
	}
	all := scopesOf(cfg, claims)
	if len(all) > maxScopes {
		return nil, fmt.Errorf("the token has more than %d scopes", maxScopes)
	}
	for _, text := range all {
		text, ok := strings.CutPrefix(text, cfg.ScopePrefix)
		if !ok {
			continue
		}
		if tag, ok := strings.CutPrefix(text, "tag:"); ok {
			t.Tags = append(t.Tags, tag)
		} else if s, ok := parseScope(text); ok {
			t.scopes = append(t.scopes, s)
		}
	}
	return t, nil
}

// userOf returns the user's name from the first of the preferred claims, sub and client_id that is set.
func userOf(preferred []string, claims map[string]any) string {
	for _, name := range slices.Concat(preferred, []string{"sub", "client_id"}) {
		if user, ok := claims[name].(string); ok && user != "" {
			return user
		}
	}
	return "unknown"
}

// scopesOf collects the scopes from all claims that may hold them, and adds the scopes that their aliases stand for.
func scopesOf(cfg *config.OAuth2, claims map[string]any) []string {
	all := words(claims["scope"])
	for _, path := range append(strings.Fields(cfg.AdditionalScopes), umaScopesPath) {
		// Issuers name custom claims by URLs, whose dots do not separate a path, so the whole name is tried too.
		for _, v := range append(at(claims, strings.Split(path, ".")), claims[path]) {
			if ofServers, ok := v.(map[string]any); ok { // an object lists the scopes by resource server
				for _, s := range words(ofServers[cfg.ResourceServer]) {
					all = append(all, cfg.ResourceServer+"."+s)
				}
				continue
			}
			all = append(all, words(v)...)
		}
	}
	for _, s := range slices.Clone(all) {
		all = append(all, cfg.ScopeAliases[s]...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// at returns the values at a path; a list on the way stands for each of its elements.
func at(v any, path []string) []any {
	if len(path) == 0 {
		return []any{v}
	}
	switch v := v.(type) {
	case map[string]any:
		if next, ok := v[path[0]]; ok {
			return at(next, path[1:])
		}
	case []any:
		var out []any
		for _, e := range v {
			out = append(out, at(e, path)...)
		}
		return out
	}
	return nil
}

// words reads a claim that is a list of strings, or one string with spaces between the words.
func words(v any) (out []string) {
	switch v := v.(type) {
	case string:
		return strings.FieldsFunc(v, func(r rune) bool { return r == ' ' }) // other white space may be part of one scope
	case []any:
		for _, e := range v {
			if s, ok := e.(string); ok {
				out = append(out, s)
			}
		}
	}
	return out
}

// clip shortens what a client sent, for logs.
func clip(s string) string { return bounds.Clip(s, bounds.MaxShortName) }
