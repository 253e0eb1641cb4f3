package config

import (
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"strings"
)

// DefinitionsServer is the URL from which definitions are fetched at each start, after those of Config.Definitions are read.
type DefinitionsServer struct {
	URL string // empty: none are fetched
	TLS ServiceTLS
}

// String returns the URL without its login and query, which may hold secrets.
func (s DefinitionsServer) String() string {
	u, err := url.Parse(s.URL)
	if err != nil || u.User == nil && u.RawQuery == "" {
		return hideLogin(s.URL)
	}
	u.User, u.RawQuery = nil, ""
	return u.String()
}

// LoadsDefinitions says whether the node imports definitions at its start.
func (c *Config) LoadsDefinitions() bool { return c.Definitions != "" || c.DefinitionsServer.URL != "" }

func definitionsKeys() []key {
	const backend, address = "definitions.import_backend", "definitions.https.url"
	file := value("load_definitions", func(c *Config) *string { return &c.Definitions }, optional(text()))
	server := value(address, func(c *Config) *string { return &c.DefinitionsServer.URL }, httpURL())
	server.show = func(s *settings, c *Config) {
		if c.DefinitionsServer.URL != "" {
			s.add(backend, "https")
			s.add(address, c.DefinitionsServer.String())
		}
	}
	all := []key{
		file, again("management.load_definitions", file), again("definitions.local.path", file), server, // again: an alias
		{name: backend, set: (*parser).setDefinitionsBackend},
		skipIfUnchangedKey(),
	}
	return append(all, serviceTLSKeys("definitions.tls", func(c *Config) *ServiceTLS { return &c.DefinitionsServer.TLS })...)
}

// skipIfUnchangedKey returns the key definitions.skip_if_unchanged. It has three states: true, false, and unset, which imports everything
// at each start except unchanged users and permissions.
func skipIfUnchangedKey() key {
	const name = "definitions.skip_if_unchanged"
	return key{
		name: name,
		set: func(p *parser, _, text string) error {
			skip, err := parseBool(text)
			p.c.DefinitionsOnce, p.c.DefinitionsAlways = skip, !skip
			return err
		},
		show: func(s *settings, c *Config) {
			if c.DefinitionsOnce || c.DefinitionsAlways {
				s.add(name, fmt.Sprint(c.DefinitionsOnce))
			}
		},
	}
}

func (p *parser) setDefinitionsBackend(_, value string) error {
	switch strings.TrimPrefix(strings.TrimPrefix(value, "rabbit_definitions_import_"), "rabbitmq_definitions_import_") {
	case "local_filesystem", "local":
		p.fetchesDefinitions = false
	case "https", "http":
		p.fetchesDefinitions = true
	default:
		return fmt.Errorf("%q is neither local_filesystem nor https", clip(value))
	}
	return nil
}

// finishDefinitions checks that definitions.import_backend agrees with the keys for fetching definitions, which are dropped if it is not
// https.
func (p *parser) finishDefinitions() {
	s, unset := &p.c.DefinitionsServer, DefinitionsServer{TLS: defaultServiceTLS()}
	switch {
	case p.fetchesDefinitions && s.URL == "":
		p.fail(errors.New("definitions.import_backend = https needs definitions.https.url"))
	case p.fetchesDefinitions:
		p.finishServiceTLS("definitions.tls", &s.TLS)
	case !reflect.DeepEqual(*s, unset):
		p.warn("definitions.https and definitions.tls have no effect: definitions.import_backend is not https")
		*s = unset
	}
}

func (p *parser) finishFurtherVHosts() {
	p.c.FurtherVHosts = inOrder(p.furtherVHosts)
	if len(p.furtherVHosts) > 0 && p.c.LoadsDefinitions() {
		p.place = p.furtherVHosts[0].place
		p.warn("warren.default_vhosts has no effect: a cluster that loads definitions has only their virtual hosts")
		p.clearPlace()
	}
}
