package oauthtoken

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"warren/dataplane/broker/config"
	"warren/dataplane/door"
)

// Every short pattern matches what the regular expression of the same meaning does.
func TestPatternsAgainstRegexp(t *testing.T) {
	spell := func(letters string) []string {
		all := []string{""}
		for i := 0; len(all[i]) < 5; i++ {
			for _, l := range letters {
				all = append(all, all[i]+string(l))
			}
		}
		return all
	}
	texts := spell("ab")
	for _, written := range spell("ab*") {
		p, _ := parsePattern(written)
		model := regexp.MustCompile("^" + strings.ReplaceAll(written, "*", ".*") + "$")
		for _, text := range texts {
			if got := p.match(text); got != model.MatchString(text) {
				t.Fatalf("%q matches %q: %v", written, text, got)
			}
		}
	}
}

// Which claims let their holder read the queue q.
func TestWhatGrants(t *testing.T) {
	cfg := config.OAuth2{
		ResourceServer: "r", ScopePrefix: "r.", AdditionalScopes: "https://example.com/roles realm.roles servers",
		ScopeAliases: map[string][]string{"readers": {"r.read:*/*"}, "staff": {"readers"}},
	}
	for text, want := range map[string]bool{
		`{"https://example.com/roles":["r.read:*/*"]}`:  true,
		`{"realm":{"roles":[7,null,"readers"]}}`:        true,
		`{"servers":{"r":"read:*/*"}}`:                  true,
		`{"scope":"r.read:*/*","nbf":60}`:               true, // the issuer's clock may be ahead
		`{"scope":"r.read:*/*","nbf":61}`:               false,
		`{"scope":"r.read:*/*","nbf":1e30}`:             false,
		`{"scope":"r.read:*/*","nbf":"61"}`:             false,
		`{"scope":"r.read:*/*","exp":"100"}`:            false,
		`{"servers":{"other":"read:*/*"}}`:              false,
		`{"realm":"r.read:*/*"}`:                        false,
		`{"name":"r.read:*/*"}`:                         false,
		`{"scope":"read:*/* other.r.read:*/*"}`:         false,
		`{"scope":"r.tag:administrator"}`:               false,
		`{"scope":"x\tr.read:*/*"}`:                     false,
		`{"scope":"staff"}`:                             false, // aliases do not chain
		`{"scope":"r.read:v/x r.read:w/q r.write:v/q"}`: false, // scopes do not mix
	} {
		claims := map[string]any{"exp": 100.0}
		if err := json.Unmarshal([]byte(text), &claims); err != nil {
			t.Fatal(err)
		}
		token, err := tokenFromClaims(&cfg, claims, time.Unix(0, 0))
		if got := err == nil && token.Allows(door.PermissionQuery{Kind: door.KindQueue, Permission: "read", VHost: "v", Name: "q"}); got != want {
			t.Errorf("%s: allowed %v, %v", text, got, err)
		}
	}
}
