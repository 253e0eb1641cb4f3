package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// This file reads the settings for signing in to the console with OAuth 2. A resource server is one of those that auth_oauth2 defines. Most
// settings exist both as a general key (management.oauth_*) and as a key for one resource server, which takes precedence.

// SignOn is how users sign in to the console at an OAuth 2 provider (management.oauth_*).
type SignOn struct {
	Enabled bool
	// HidesPassword is set if the console shows no form for a name and a password while it has a provider.
	HidesPassword bool
	SignOnClient  // the defaults for resource servers that have no setting of their own
	Servers       []SignOnServer
}

// SignOnClient holds the console's settings as an OAuth 2 client of a provider.
type SignOnClient struct {
	ProviderURL string
	MetadataURL string // the URL of the provider's discovery document
	ID          string
	Secret      Secret
	Scopes      string // with spaces in between
	Logon       string // who begins a sign-in: sp_initiated for the console, idp_initiated for the provider
	// ResourceParameter is sent as the parameter resource (RFC 8707) unless it is empty. Some providers need it, and others refuse it.
	ResourceParameter string
}

// SignOnServer has the settings for one resource server.
type SignOnServer struct {
	Resource, Label string
	Disabled        bool
	SignOnClient
}

// OAuth2Endpoints are the URLs of a provider. An empty one is taken from the provider's discovery document.
type OAuth2Endpoints struct{ Authorization, Token, EndSession string }

// SignOnProvider is one way to sign in, with all defaults filled in.
type SignOnProvider struct {
	SignOnServer
	Endpoints OAuth2Endpoints
	TLS       ServiceTLS
}

// BeginsAtProvider reports whether the provider sends signed-in users to the console, which then only links to it.
func (c SignOnClient) BeginsAtProvider() bool { return c.Logon == "idp_initiated" }

const signOnServers = "management.oauth_resource_servers."

// signOnKeys returns the keys for signing in to the console. Invalid values only give warnings, because such a fault must not keep a node
// from starting.
func signOnKeys() []key {
	of := func(c *Config) *SignOn { return &c.Management.SignOn }
	id := signOnServerKey("id", text(), func(s *SignOnServer) *string { return &s.Resource })
	id.show = showSignOnServers
	return lenient(slices.Concat(
		[]key{
			value("management.oauth_enabled", func(c *Config) *bool { return &of(c).Enabled }, flag()),
			value("management.oauth_disable_basic_auth", func(c *Config) *bool { return &of(c).HidesPassword }, flag()),
			accepted("management.oauth_response_type", word("code").read),
			accepted(signOnServers+"*.oauth_response_type", word("code").read),
			id,
			signOnServerKey("label", text(), func(s *SignOnServer) *string { return &s.Label }),
			signOnServerKey("disabled", flag(), func(s *SignOnServer) *bool { return &s.Disabled }),
		},
		signOnClientKeys("oauth_provider_url", httpURL(), func(c *SignOnClient) *string { return &c.ProviderURL }),
		signOnClientKeys("oauth_metadata_url", httpURL(), func(c *SignOnClient) *string { return &c.MetadataURL }),
		signOnClientKeys("oauth_client_id", text(), func(c *SignOnClient) *string { return &c.ID }),
		signOnClientKeys("oauth_client_secret", secret(), func(c *SignOnClient) *Secret { return &c.Secret }),
		signOnClientKeys("oauth_scopes", text(), func(c *SignOnClient) *string { return &c.Scopes }),
		signOnClientKeys("oauth_authorization_endpoint_params.resource", text(), func(c *SignOnClient) *string { return &c.ResourceParameter }),
		signOnClientKeys("oauth_initiated_logon_type", word("sp_initiated", "idp_initiated"),
			func(c *SignOnClient) *string { return &c.Logon }),
		endpointKeys("authorization_endpoint", func(e *OAuth2Endpoints) *string { return &e.Authorization }),
		endpointKeys("token_endpoint", func(e *OAuth2Endpoints) *string { return &e.Token }),
		endpointKeys("end_session_endpoint", func(e *OAuth2Endpoints) *string { return &e.EndSession }),
	)...)
}

// signOnServerKey returns the key of a setting of one resource server. The * in the key's name, passed as wild, selects the server's entry.
func signOnServerKey[T any](name string, f form[T], field func(*SignOnServer) *T) key {
	return key{name: signOnServers + "*." + name, set: func(p *parser, wild, text string) error {
		return change(&p.oauth2.signOn, wild, p.place, func(s *SignOnServer) (err error) {
			*field(s), err = f.read(text)
			return err
		})
	}}
}

// signOnClientKeys returns the keys of one setting: for all resource servers, and for a single one.
func signOnClientKeys[T comparable](name string, f form[T], field func(*SignOnClient) *T) []key {
	one := signOnServerKey(name, f, func(s *SignOnServer) *T { return field(&s.SignOnClient) })
	one.show = func(s *settings, c *Config) {
		for i, server := range c.Management.SignOn.Servers {
			if text, ok := optional(f).write(*field(&server.SignOnClient)); ok {
				s.add(fmt.Sprint(signOnServers, i+1, ".", name), text)
			}
		}
	}
	all := value("management."+name, func(c *Config) *T { return field(&c.Management.SignOn.SignOnClient) }, optional(f))
	return []key{all, one}
}

// endpointKeys returns the keys of one endpoint: for the issuer, and for a named provider.
func endpointKeys(name string, field func(*OAuth2Endpoints) *string) []key {
	f := optional(httpURL())
	return []key{
		value("auth_oauth2."+name, func(c *Config) *string { return field(&c.Auth.OAuth2.Endpoints) }, f),
		{name: "auth_oauth2.oauth_providers.*." + name, set: func(p *parser, wild, text string) error {
			return change(&p.oauth2.providers, wild, p.place, func(o *oauthProvider) (err error) {
				*field(&o.endpoints), err = f.read(text)
				return err
			})
		}},
	}
}

func showSignOnServers(s *settings, c *Config) {
	for i, server := range c.Management.SignOn.Servers {
		group := fmt.Sprint(signOnServers, i+1, ".")
		s.add(group+"id", server.Resource)
		if server.Label != "" {
			s.add(group+"label", server.Label)
		}
		if server.Disabled {
			s.add(group+"disabled", "true")
		}
	}
}

// finishSignOn orders the sign-in settings of the resource servers, and warns of those that have no effect.
func (p *parser) finishSignOn() {
	on := &p.c.Management.SignOn
	sortEntries(p.oauth2.signOn)
	for _, e := range p.oauth2.signOn {
		e.value.Resource = cmp.Or(e.value.Resource, e.name)
		on.Servers = append(on.Servers, e.value)
	}
	if !on.Enabled && (on.SignOnClient != SignOnClient{} || len(on.Servers) > 0) {
		p.warn("the keys management.oauth_* have no effect without management.oauth_enabled = true")
	}
	_, faults := p.c.signOnProviders()
	for _, fault := range faults {
		p.warn("%s", fault)
	}
}

// SignOnProviders are the providers that the console offers.
func (c *Config) SignOnProviders() []SignOnProvider {
	usable, _ := c.signOnProviders()
	return usable
}

// signOnProviders returns the providers that the console can offer, and a warning for each setting that leads to none.
func (c *Config) signOnProviders() (usable []SignOnProvider, faults []string) {
	on := c.Management.SignOn
	if !on.Enabled {
		return nil, nil
	}
	if !slices.ContainsFunc(c.Auth.Backends, func(b AuthBackend) bool { return b.Authn == BackendOAuth2 }) {
		return nil, []string{"management.oauth_enabled has no effect, because no entry of auth_backends is oauth2"}
	}
	resources := c.Auth.OAuth2.ResourceServers()
	for _, s := range on.Servers {
		if !slices.ContainsFunc(resources, func(o OAuth2) bool { return o.ResourceServer == s.Resource }) {
			faults = append(faults, fmt.Sprintf("%s* for %q has no effect, because auth_oauth2 has no such resource server",
				signOnServers, clip(s.Resource)))
		}
	}
	for _, o := range resources {
		const lacks = "the console offers no sign-in for the resource server %q; set %s"
		switch p := on.provider(o); {
		case p.Disabled:
		case p.ProviderURL == "":
			faults = append(faults, fmt.Sprintf(lacks, clip(p.Resource), "management.oauth_provider_url or auth_oauth2.issuer"))
		case p.ID == "" && !p.BeginsAtProvider():
			faults = append(faults, fmt.Sprintf(lacks, clip(p.Resource), "management.oauth_client_id"))
		default:
			usable = append(usable, p)
		}
	}
	return usable, faults
}

// provider returns the way to sign in for a resource server. It takes each setting from that server's keys, then from the general keys, and
// then from the issuer of its tokens.
func (on SignOn) provider(o OAuth2) SignOnProvider {
	p := SignOnProvider{SignOnServer: SignOnServer{Resource: o.ResourceServer}, Endpoints: o.Endpoints, TLS: o.TLS.WithCA(o.CAFile)}
	if i := slices.IndexFunc(on.Servers, func(s SignOnServer) bool { return s.Resource == p.Resource }); i >= 0 {
		p.SignOnServer = on.Servers[i]
	}
	if p.ProviderURL == "" { // the general discovery URL does not apply to a server with its own provider
		p.MetadataURL = cmp.Or(p.MetadataURL, on.MetadataURL)
	}
	if p.ID == "" || p.ID == on.ID { // the general secret must not be sent with another client's id
		p.ID, p.Secret = on.ID, cmp.Or(p.Secret, on.Secret)
	}
	p.ProviderURL = cmp.Or(p.ProviderURL, on.ProviderURL, o.Issuer)
	p.MetadataURL = cmp.Or(p.MetadataURL, strings.TrimSuffix(p.ProviderURL, "/")+"/"+strings.TrimPrefix(o.Discovery, "/"))
	p.Label = cmp.Or(p.Label, p.Resource)
	p.Scopes = cmp.Or(p.Scopes, on.Scopes, "openid profile")
	p.ResourceParameter = cmp.Or(p.ResourceParameter, on.ResourceParameter)
	p.Logon = cmp.Or(p.Logon, on.Logon)
	return p
}
