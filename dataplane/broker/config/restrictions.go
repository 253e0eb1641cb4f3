package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file has the keys that restrict passwords, the numbers of objects and connections, and the addresses of some listeners. It also
// converts the related settings from Erlang terms. A form is the pair of functions that reads and shows a key's value.

// Passwords says which new passwords of the cluster's own users are accepted, and how they are stored.
type Passwords struct {
	Hashing   string // state.HashSHA256, HashSHA512 or HashMD5
	Validator string
	MinLength int    // in bytes, for ValidatorMinLength
	Pattern   string // the regular expression for ValidatorPattern
}

// Validators of passwords.
const (
	ValidatorNone      = "rabbit_credential_validator_accept_everything"
	ValidatorMinLength = "rabbit_credential_validator_min_password_length"
	ValidatorPattern   = "rabbit_credential_validator_password_regexp"
)

func defaultPasswords() Passwords {
	return Passwords{Hashing: state.HashSHA256, Validator: ValidatorNone, MinLength: 5}
}

// Check validates a new password. The error is in RabbitMQ's words.
func (p Passwords) Check(password string) error {
	switch p.Validator {
	case ValidatorMinLength:
		if len(password) < p.MinLength {
			return fmt.Errorf("minimum required password length is %d", p.MinLength)
		}
	case ValidatorPattern:
		m, err := policy.NewMatcher(p.Pattern)
		if err != nil {
			return fmt.Errorf("credential_validator.regexp: %w", err)
		}
		if ok, _ := m.Match(password); !ok { // the error is dropped, because it would quote the password
			return errors.New("provided password does not match the validator regular expression")
		}
	}
	return nil
}

// restrictionState holds the settings that finishRestrictions applies after all lines are read.
type restrictionState struct {
	listenerMax          int    // ranch_connection_max
	distribution         string // distribution.listener.interface
	internodeSet         bool   // warren.internode.listen is given
	internodeTLSVariable string // the variable that asks for Erlang's TLS between nodes
}

func restrictionKeys() []key {
	passwords := func(c *Config) *Passwords { return &c.Passwords }
	return []key{
		value("password_hashing_module", func(c *Config) *string { return &passwords(c).Hashing },
			word(state.HashSHA256, state.HashSHA512, state.HashMD5)),
		value("credential_validator.validation_backend", func(c *Config) *string { return &passwords(c).Validator },
			word(ValidatorNone, ValidatorMinLength, ValidatorPattern)),
		value("credential_validator.min_length", func(c *Config) *int { return &passwords(c).MinLength }, number(0, 1<<20)),
		value("credential_validator.regexp", func(c *Config) *string { return &passwords(c).Pattern }, optional(pattern())),

		value("vhost_max", func(c *Config) *int { return &c.Quotas.Vhosts }, quota(0)),
		{"runtime_parameters.limits.*", setParameterQuota, func(s *settings, c *Config) {
			for _, component := range slices.Sorted(maps.Keys(c.Quotas.Parameters)) {
				s.add("runtime_parameters.limits."+escape(component), strconv.Itoa(c.Quotas.Parameters[component]))
			}
		}},
		value("channel_max_per_node", func(c *Config) *int { return &c.NodeChannelMax }, connectionMax()),
		value("consumer_max_per_channel", func(c *Config) *int { return &c.ChannelConsumerMax }, connectionMax()),
		// bounded replaces the value 0 with 1, and warns.
		bounded(key{name: "ranch_connection_max", set: func(p *parser, _, text string) (err error) {
			p.restrictions.listenerMax, err = connectionMax().read(text)
			return err
		}}, "0", "1"),

		value("management.restrictions.quorum_queue_replica_operations.disabled", func(c *Config) *bool { return &c.Management.MembersFixed }, flag()),
		{name: "distribution.listener.interface", set: func(p *parser, _, text string) (err error) {
			p.restrictions.distribution, err = parseIP(text)
			return err
		}},
		{name: "prometheus.tcp.listener", set: func(p *parser, _, text string) (err error) {
			h := &p.c.Prometheus.HTTP
			p.plainPortGiven[h], h.TCP = true, (Listener{})
			if text != "none" {
				h.TCP, err = parseListener(text)
			}
			return err
		}},
	}
}

func setParameterQuota(p *parser, component, text string) error {
	n, err := number(0, 1<<30).read(text)
	if p.c.Quotas.Parameters == nil {
		p.c.Quotas.Parameters = map[string]int{}
	}
	p.c.Quotas.Parameters[component] = n
	return err
}

// quota is the form of a limit on a number of objects, which may be infinity.
func quota(least int) form[int] {
	return form[int]{func(s string) (int, error) {
		if s == "infinity" {
			return state.NoQuota, nil
		}
		return number(least, 1<<30).read(s)
	}, func(n int) (string, bool) {
		if n == state.NoQuota {
			return "infinity", true
		}
		return always(n)
	}}
}

// pattern is the form of a regular expression.
func pattern() form[string] {
	return form[string]{func(s string) (string, error) {
		if text, offset, bad := policy.PatternFault(s); bad {
			return "", fmt.Errorf("%q is not a regular expression: %s at character %d", clip(s), text, offset)
		}
		return s, nil
	}, always[string]}
}

// finishRestrictions checks the password validator and the default password against each other. It also applies the keys that RabbitMQ has
// for limiting connections and for the listener between nodes.
func (p *parser) finishRestrictions() {
	r, c := p.restrictions, p.c
	switch passwords := c.Passwords; {
	case passwords.Validator == ValidatorPattern && passwords.Pattern == "":
		p.fail(fmt.Errorf("%s needs credential_validator.regexp", ValidatorPattern))
	case passwords.Validator == ValidatorNone && (passwords.Pattern != "" || passwords.MinLength != defaultPasswords().MinLength):
		p.warn("credential_validator has no effect: credential_validator.validation_backend names no validator")
		c.Passwords.Pattern, c.Passwords.MinLength = "", defaultPasswords().MinLength
	}
	if err := c.Passwords.Check(string(c.DefaultPassword)); err != nil && !c.LoadsDefinitions() {
		if c.DefaultPassword == Default().DefaultPassword {
			p.warn("a new cluster's first user gets the password guest, which credential_validator refuses; set default_pass")
		} else {
			p.fail(fmt.Errorf("default_pass: %w", err))
		}
	}
	if r.listenerMax > 0 && (c.ConnectionMax == 0 || r.listenerMax < c.ConnectionMax) {
		c.ConnectionMax = r.listenerMax
	}
	switch {
	case r.distribution == "":
	case !r.internodeSet:
		c.Internode.Listen.Host = r.distribution
	case c.Internode.Listen.Host != r.distribution:
		p.warn("distribution.listener.interface has no effect: warren.internode.listen is set")
	}
	if r.internodeTLSVariable != "" && !c.Internode.TLS.On() {
		p.fail(fmt.Errorf("%s asks for certificates between nodes (-proto_dist); set warren.internode.tls.cacertfile, .certfile and .keyfile",
			r.internodeTLSVariable))
	}
}

// convertAccess converts the access settings that have a special shape in Erlang terms, and reports whether t is one of them.
func (c *termConverter) convertAccess(key string, t term) bool {
	first, second, isPair := pair(t)
	switch {
	case strings.HasPrefix(key, "auth_ldap.queries.") && t.kind != scalarTerm:
		c.add(key, t, t.String())
	case strings.HasPrefix(key, "auth_ldap.") && strings.Contains(key, "_quer"): // ignoring a misspelt query would let users do more
		c.fail(t.line, fmt.Errorf("%s is unknown; the queries are vhost_access_query, resource_access_query, topic_access_query and tag_queries",
			clip(key)))
	case (key == "auth_ldap.dn_lookup_bind" || key == "auth_ldap.other_bind") && isPair && first != "encrypted":
		c.replace(key)
		c.add(key+".user_dn", t, first)
		c.convertNested(key+".password", second)
	case key == "trust_store.refresh_interval" && isPair: // {seconds, N}
		c.add(key, t, second.text)
	case key == "distribution.listener.interface" && hostOf(t) != "":
		c.add(key, t, hostOf(t))
	case strings.HasSuffix(key, ".crl_cache"):
		c.revocationCache(key, second)
	default:
		return false
	}
	return true
}

// ipv6Of reads a tuple of eight numbers.
func ipv6Of(t term) string {
	groups := make([]string, len(t.list))
	for i, group := range t.list {
		n, err := strconv.ParseUint(group.text, 10, 16)
		if err != nil {
			return t.String()
		}
		groups[i] = strconv.FormatUint(n, 16)
	}
	return strings.Join(groups, ":")
}

// revocationCache converts the {internal, OPTIONS} of ssl_crl_cache and ssl_crl_hash_dir.
func (c *termConverter) revocationCache(key string, t term) {
	_, options, _ := pair(t)
	for _, option := range options.list {
		switch name, value, _ := pair(option); name {
		case "dir":
			c.add("warren.crl.directories."+escape(key), option, value.text)
		case "http":
			c.add("warren.crl.fetch_timeout", option, value.text+"ms")
		default:
			c.ignore(option.line, key+"."+name)
		}
	}
}

// internodeListenKey returns the key warren.internode.listen. It records that the key was set, because it takes precedence over
// distribution.listener.interface.
func internodeListenKey() key {
	k := value("warren.internode.listen", func(c *Config) *Listener { return &c.Internode.Listen }, form[Listener]{parseListener, always[Listener]})
	return key{k.name, func(p *parser, wild, text string) error {
		p.restrictions.internodeSet = true
		return k.set(p, wild, text)
	}, k.show}
}
