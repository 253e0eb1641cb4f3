package oauthtoken

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

// publication is what an issuer publishes: its keys, and its names if it has a discovery document. It is never changed.
type publication struct {
	keys       map[string]any   // by id
	unreadable map[string]error // why the other keys cannot be used, by id
	names      []string         // the names that the issuer puts into the claim iss
}

// fetch asks the issuer for its publication.
func (k *keys) fetch(ctx context.Context) (publication, error) {
	var names []string
	from := k.cfg.JWKS
	if from == "" {
		var about struct {
			Keys   string `json:"jwks_uri"`
			Issuer string `json:"issuer"`
			// Active Directory Federation Services use another name in access tokens.
			AccessTokenIssuer string `json:"access_token_issuer"`
		}
		at := strings.TrimSuffix(k.cfg.Issuer, "/") + "/" + strings.TrimPrefix(k.cfg.Discovery, "/")
		if err := FetchDocument(ctx, k.client, at, &about); err != nil {
			return publication{}, err
		}
		from, names = about.Keys, []string{about.Issuer, about.AccessTokenIssuer}
		if !strings.HasPrefix(from, "https://") {
			return publication{}, fmt.Errorf("%s names no jwks_uri with https; set auth_oauth2.jwks_uri", at)
		}
	}
	p, err := k.fetchKeys(ctx, from)
	p.names = slices.DeleteFunc(names, func(name string) bool { return name == "" })
	return p, err
}

// fetchKeys reads a JWK Set (RFC 7517). An empty list withdraws all keys. An answer without the list, such as a gateway's error page, is an
// error and withdraws none.
func (k *keys) fetchKeys(ctx context.Context, from string) (publication, error) {
	var set struct {
		Keys []map[string]any `json:"keys"`
	}
	switch err := FetchDocument(ctx, k.client, from, &set); {
	case err != nil:
		return publication{}, err
	case set.Keys == nil:
		return publication{}, fmt.Errorf(`the answer of %s has no list "keys"; check auth_oauth2.jwks_uri`, from)
	case len(set.Keys) > maxKeys:
		return publication{}, fmt.Errorf("%s has more than %d keys", from, maxKeys)
	}
	p := publication{keys: map[string]any{}, unreadable: map[string]error{}}
	for _, members := range set.Keys {
		if members["use"] == "enc" {
			continue
		}
		id, _ := members["kid"].(string)
		if key, err := readKey(members); err != nil {
			p.unreadable[id] = err
		} else {
			p.keys[id] = key
		}
	}
	return p, nil
}

// readKey reads a key without the members about its certificates (x5c, x5t and so on). The key is complete without them, and Go refuses
// some certificates that providers use, such as those with a negative serial number.
func readKey(members map[string]any) (any, error) {
	maps.DeleteFunc(members, func(name string, _ any) bool { return strings.HasPrefix(name, "x5") })
	text, err := json.Marshal(members)
	if err != nil {
		return nil, err
	}
	var key jose.JSONWebKey
	err = key.UnmarshalJSON(text)
	return key.Key, err
}
