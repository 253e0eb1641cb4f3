package config

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
)

const (
	// AdditionalIssuersKey sets OAuth2.AdditionalIssuers, and ProviderIssuersKey does so for the resource servers that name a provider.
	AdditionalIssuersKey = "warren.oauth2.additional_issuers"
	ProviderIssuersKey   = "warren.oauth2.providers.*.additional_issuers"
	// AnyIssuer among the additional issuers turns the check of a token's issuer off.
	AnyIssuer = "any"
)

// ChecksIssuer reports whether tokens must name a known issuer. They need not if the configuration only says where the keys are.
func (o OAuth2) ChecksIssuer() bool {
	additional := strings.Fields(o.AdditionalIssuers)
	return (o.Issuer != "" || len(additional) > 0) && !slices.Contains(additional, AnyIssuer)
}

// entraDomains are the domains at which Entra ID publishes the keys with which it signs for all its tenants.
var entraDomains = []string{"microsoftonline.com", "microsoftonline.us", "microsoftonline.cn", "microsoft.com", "windows.net", "chinacloudapi.cn"}

// sharesKeys reports whether the keys at jwks_uri are known to sign the tokens of other tenants too.
func (o OAuth2) sharesKeys() bool {
	at, err := url.Parse(strings.ToLower(o.JWKS))
	return err == nil && strings.Contains(at.Path, "/discovery/") &&
		slices.ContainsFunc(entraDomains, func(domain string) bool { return strings.HasSuffix(at.Hostname(), "."+domain) })
}

// checkIssuers reports the resource servers that have a jwks_uri and no issuer. Most providers have separate keys for each issuer, so that
// is only a warning, unless the keys are known to be shared between tenants.
func (p *parser) checkIssuers(servers []OAuth2) {
	servers = slices.DeleteFunc(slices.Clone(servers), func(o OAuth2) bool { return o.JWKS == "" || o.Issuer != "" || o.AdditionalIssuers != "" })
	if i := slices.IndexFunc(servers, OAuth2.sharesKeys); i >= 0 {
		p.fail(fmt.Errorf("auth_oauth2: Entra ID signs the tokens of all its tenants with the keys at %s, so the resource server %s needs an issuer; "+
			"add the claim iss of your tokens, as in auth_oauth2.issuer = https://sts.windows.net/TENANT/, "+
			"or as auth_oauth2.oauth_providers.NAME.issuer if the keys are those of a provider", clip(servers[i].JWKS), clip(servers[i].ResourceServer)))
	} else if len(servers) > 0 {
		p.warn("auth_oauth2.issuer is not set, so the tokens of all tenants that share the keys at jwks_uri are accepted; " +
			"set the issuer that your tokens name")
	}
}

func oauth2Keys() []key {
	o := func(c *Config) *OAuth2 { return &c.Auth.OAuth2 }
	jwks := value("auth_oauth2.jwks_uri", func(c *Config) *string { return &o(c).JWKS }, optional(httpsURL()))
	return append(oauth2ServerKeys(), []key{
		value("auth_oauth2.resource_server_id", func(c *Config) *string { return &o(c).ResourceServer }, optional(text())),
		value("auth_oauth2.verify_aud", func(c *Config) *bool { return &o(c).VerifyAudience }, flag()),
		// A key that is written out consists of its name, a function that reads a line, and a function that shows the setting. wild is the
		// part of the name that * matches.
		{"auth_oauth2.scope_prefix", func(p *parser, _, value string) error {
			o(p.c).ScopePrefix, p.scopePrefixGiven = value, true
			return nil
		}, func(s *settings, c *Config) {
			if o(c).ResourceServer != "" {
				s.add("auth_oauth2.scope_prefix", o(c).ScopePrefix)
			}
		}},
		value("auth_oauth2.additional_scopes_key", func(c *Config) *string { return &o(c).AdditionalScopes }, optional(text())),
		// An alias is written either as scope_aliases.NAME = SCOPES, or as a pair of .alias and .scope lines. The prefix "=" keeps the
		// entries of the first form apart from those of the second.
		{"auth_oauth2.scope_aliases.*", func(p *parser, wild, value string) error {
			return add(&p.aliases, entry[alias]{"=" + wild, p.place, alias{wild, value}})
		}, func(s *settings, c *Config) {
			for i, name := range slices.Sorted(maps.Keys(o(c).ScopeAliases)) {
				s.add(fmt.Sprintf("auth_oauth2.scope_aliases.%d.alias", i+1), name)
				s.add(fmt.Sprintf("auth_oauth2.scope_aliases.%d.scope", i+1), strings.Join(o(c).ScopeAliases[name], " "))
			}
		}},
		{"auth_oauth2.scope_aliases.*.alias", func(p *parser, wild, value string) error {
			return change(&p.aliases, wild, p.place, func(a *alias) error { a.name = value; return nil })
		}, nil},
		{"auth_oauth2.scope_aliases.*.scope", func(p *parser, wild, value string) error {
			return change(&p.aliases, wild, p.place, func(a *alias) error { a.scopes = value; return nil })
		}, nil},
		list("auth_oauth2.preferred_username_claims.*", func(p *parser) *[]entry[string] { return &p.usernameClaims }, text().read,
			func(c *Config) []string { return o(c).UsernameClaims }),
		value("auth_oauth2.issuer", func(c *Config) *string { return &o(c).Issuer }, optional(httpsURL())),
		value(AdditionalIssuersKey, func(c *Config) *string { return &o(c).AdditionalIssuers }, optional(text())),
		value("auth_oauth2.discovery_endpoint_path", func(c *Config) *string { return &o(c).Discovery }, text()),
		jwks,
		again("auth_oauth2.jwks_url", jwks),
		value("auth_oauth2.https.cacertfile", func(c *Config) *string { return &o(c).TLS.CACertFile }, optional(text())),
		value("auth_oauth2.https.depth", func(c *Config) *int { return &o(c).TLS.Depth }, number(0, 255)),
		revocationKey("auth_oauth2.https", func(c *Config) *ClientTLS { return &o(c).TLS.ClientTLS }),
		{"auth_oauth2.signing_keys.*", func(p *parser, wild, value string) error {
			keys := maps.Clone(o(p.c).SigningKeys)
			if keys == nil {
				keys = map[string]string{}
			}
			keys[wild] = value
			if len(keys) > MaxPeer { // the same limit as for numbered lists
				return fmt.Errorf("more than %d entries", MaxPeer)
			}
			o(p.c).SigningKeys = keys
			return nil
		}, func(s *settings, c *Config) {
			for _, name := range slices.Sorted(maps.Keys(o(c).SigningKeys)) {
				s.add("auth_oauth2.signing_keys."+escape(name), o(c).SigningKeys[name])
			}
		}},
		value("auth_oauth2.default_key", func(c *Config) *string { return &o(c).DefaultKey }, optional(text())),
		list("auth_oauth2.algorithms.*", func(p *parser) *[]entry[string] { return &p.algorithms },
			word("RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA", "HS256", "HS384", "HS512").read,
			func(c *Config) []string { return o(c).Algorithms }),
	}...)
}

// httpsURL is the form of a token issuer's URL. It requires TLS, because whoever could change the answer could log in as anybody.
func httpsURL() form[string] {
	f := httpURL()
	read := f.read
	f.read = func(s string) (string, error) {
		if !strings.HasPrefix(s, "https://") {
			return "", fmt.Errorf("%q does not begin with https://, and without TLS anybody could issue tokens", clip(hideLogin(s)))
		}
		return read(s)
	}
	return f
}

// finishOAuth2 completes the main resource server: its default scope prefix, its lists and its scope aliases.
func (p *parser) finishOAuth2() {
	o := &p.c.Auth.OAuth2
	p.finishRevocation("auth_oauth2.https", &o.TLS.ClientTLS, true)
	if !p.scopePrefixGiven && o.ResourceServer != "" {
		o.ScopePrefix = o.ResourceServer + "."
	}
	if len(p.algorithms) > 0 {
		o.Algorithms = inOrder(p.algorithms)
	}
	o.UsernameClaims = inOrder(p.usernameClaims)
	for _, e := range p.aliases {
		if e.value.name == "" || e.value.scopes == "" {
			p.place = e.place
			p.fail(fmt.Errorf("auth_oauth2.scope_aliases.%s: .alias and .scope must be set together", strings.TrimPrefix(e.name, "=")))
			continue
		}
		if o.ScopeAliases == nil {
			o.ScopeAliases = map[string][]string{}
		}
		o.ScopeAliases[e.value.name] = append(o.ScopeAliases[e.value.name], strings.Fields(e.value.scopes)...)
	}
	p.clearPlace()
}
