package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// oauth2Servers collects the keys of further resource servers, and of the providers that issue their tokens. A resource server is an
// audience to which an OAuth 2 token may be addressed. The main one is Auth.OAuth2, called root here, and the further ones become its
// Others.
type oauth2Servers struct {
	servers         []entry[resourceServer]
	providers       []entry[oauthProvider]
	defaultProvider string
	signOn          []entry[SignOnServer]
}

type resourceServer struct {
	id, additionalScopes, provider string
	scopePrefix                    *string
}

type oauthProvider struct {
	issuer, jwks, caFile string
	additionalIssuers    string
	endpoints            OAuth2Endpoints
}

// oauth2ServerKeys returns the configuration keys of resource servers and providers. The * in a key stands for the name of an entry, which
// the key's setter receives as wild.
func oauth2ServerKeys() []key {
	server := func(name string, set func(*resourceServer, string)) key {
		return key{name: "auth_oauth2.resource_servers.*." + name, set: func(p *parser, wild, value string) error {
			return change(&p.oauth2.servers, wild, p.place, func(s *resourceServer) error { set(s, value); return nil })
		}}
	}
	provider := func(name string, f form[string], field func(*oauthProvider) *string) key {
		return key{name: "auth_oauth2.oauth_providers.*." + name, set: func(p *parser, wild, value string) error {
			return change(&p.oauth2.providers, wild, p.place, func(o *oauthProvider) (err error) { *field(o), err = f.read(value); return err })
		}}
	}
	id := server("id", func(s *resourceServer, v string) { s.id = v })
	id.show = showResourceServers
	return []key{
		id,
		server("scope_prefix", func(s *resourceServer, v string) { s.scopePrefix = &v }),
		server("additional_scopes_key", func(s *resourceServer, v string) { s.additionalScopes = v }),
		server("oauth_provider_id", func(s *resourceServer, v string) { s.provider = v }),
		provider("issuer", httpsURL(), func(o *oauthProvider) *string { return &o.issuer }),
		provider("jwks_uri", httpsURL(), func(o *oauthProvider) *string { return &o.jwks }),
		provider("https.cacertfile", text(), func(o *oauthProvider) *string { return &o.caFile }),
		{name: ProviderIssuersKey, set: provider("", text(), func(o *oauthProvider) *string { return &o.additionalIssuers }).set},
		{name: "auth_oauth2.default_oauth_provider", set: func(p *parser, _, value string) error {
			p.oauth2.defaultProvider = value
			return nil
		}},
	}
}

// finishResourceServers builds the further resource servers. Each inherits the main server's settings where it has none of its own.
func (p *parser) finishResourceServers() {
	root := &p.c.Auth.OAuth2
	general := root.AdditionalIssuers
	p.useProvider(root, "auth_oauth2.default_oauth_provider", p.oauth2.defaultProvider)
	if p.oauth2.defaultProvider != "" { // both keys name issuers of the default provider
		root.AdditionalIssuers = strings.TrimSpace(general + " " + root.AdditionalIssuers)
	}
	// A provider that has nothing but additional issuers is named only by Warren's own key, and was never defined.
	for _, e := range p.oauth2.providers {
		if e.value == (oauthProvider{additionalIssuers: e.value.additionalIssuers}) && e.value.additionalIssuers != "" {
			p.fail(fmt.Errorf("warren.oauth2.providers.%s: auth_oauth2.oauth_providers has no provider of that name", clip(e.name)))
		}
	}
	sortEntries(p.oauth2.servers)
	var others []OAuth2
	for _, e := range p.oauth2.servers {
		p.place = e.place
		o := *root
		o.ResourceServer, o.AdditionalScopes = cmp.Or(e.value.id, e.name), cmp.Or(e.value.additionalScopes, root.AdditionalScopes)
		switch {
		case e.value.scopePrefix != nil:
			o.ScopePrefix = *e.value.scopePrefix
		case !p.scopePrefixGiven:
			o.ScopePrefix = o.ResourceServer + "."
		}
		if e.value.provider != p.oauth2.defaultProvider {
			p.useProvider(&o, "auth_oauth2.resource_servers."+clip(e.name)+".oauth_provider_id", e.value.provider)
		}
		if o.ResourceServer == root.ResourceServer || slices.ContainsFunc(others, func(x OAuth2) bool { return x.ResourceServer == o.ResourceServer }) {
			p.fail(fmt.Errorf("auth_oauth2.resource_servers.%s: another resource server has the id %q", clip(e.name), clip(o.ResourceServer)))
		}
		others = append(others, o)
	}
	root.Others = others
	p.clearPlace()
}

// useProvider makes the named provider the only one whose tokens a resource server accepts.
func (p *parser) useProvider(o *OAuth2, setting, name string) {
	if name == "" {
		return
	}
	i := slices.IndexFunc(p.oauth2.providers, func(e entry[oauthProvider]) bool { return e.name == name })
	if i < 0 {
		p.fail(fmt.Errorf("%s: there is no provider %q; set auth_oauth2.oauth_providers.NAME.issuer", setting, clip(name)))
		return
	}
	from := p.oauth2.providers[i].value
	o.Issuer, o.JWKS, o.TLS.CACertFile, o.SigningKeys = from.issuer, from.jwks, from.caFile, nil
	o.Endpoints, o.AdditionalIssuers = from.endpoints, from.additionalIssuers
}

// ResourceServers returns all resource servers that a token may be addressed to.
func (o OAuth2) ResourceServers() []OAuth2 {
	if o.ResourceServer == "" {
		return o.Others
	}
	return append([]OAuth2{o}, o.Others...)
}

// showResourceServers adds the further resource servers to the settings that are shown, under numbers instead of names. A server gets a
// provider of the same number if its provider's settings differ from the main server's.
func showResourceServers(s *settings, c *Config) {
	root := c.Auth.OAuth2
	for i, o := range root.Others {
		server, provider := fmt.Sprintf("auth_oauth2.resource_servers.%d.", i+1), fmt.Sprintf("auth_oauth2.oauth_providers.%d.", i+1)
		s.add(server+"id", o.ResourceServer)
		s.add(server+"scope_prefix", o.ScopePrefix)
		optional := []Setting{{server + "additional_scopes_key", o.AdditionalScopes}}
		if o.Issuer != root.Issuer || o.JWKS != root.JWKS || o.TLS.CACertFile != root.TLS.CACertFile || len(o.SigningKeys) != len(root.SigningKeys) ||
			o.Endpoints != root.Endpoints || o.AdditionalIssuers != root.AdditionalIssuers {
			optional = append(optional, Setting{server + "oauth_provider_id", fmt.Sprint(i + 1)},
				Setting{provider + "issuer", o.Issuer}, Setting{provider + "jwks_uri", o.JWKS}, Setting{provider + "https.cacertfile", o.TLS.CACertFile},
				Setting{provider + "authorization_endpoint", o.Endpoints.Authorization}, Setting{provider + "token_endpoint", o.Endpoints.Token},
				Setting{provider + "end_session_endpoint", o.Endpoints.EndSession},
				Setting{strings.Replace(ProviderIssuersKey, "*", fmt.Sprint(i+1), 1), o.AdditionalIssuers})
		}
		*s = append(*s, slices.DeleteFunc(optional, func(one Setting) bool { return one.Value == "" })...)
	}
}
