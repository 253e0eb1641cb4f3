package config

import (
	"crypto/tls"
	"slices"
	"strconv"
	"strings"
)

// setCipher adds a cipher suite, given by its OpenSSL or IANA name in the key group.ciphers.wild. A suite that Go lacks is ignored with a
// warning. The suites of TLS 1.3 are always enabled.
func (p *parser) setCipher(group, wild, value string) error {
	name := strings.ToUpper(value)
	for _, s := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		if s.Name == name || openSSLName(s.Name) == name {
			return add(&p.offerOf(group).ciphers, entry[uint16]{wild, p.place, s.ID})
		}
	}
	p.offerOf(group).unknownCipher = true
	p.warn("%s.ciphers.%s: %s is not supported and is ignored", group, clip(wild), clip(value))
	return nil
}

// openSSLName translates IANA's name of a cipher suite: TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 is ECDHE-RSA-AES128-GCM-SHA256.
func openSSLName(name string) string {
	exchange, rest, old := strings.Cut(strings.TrimPrefix(name, "TLS_"), "_WITH_")
	if !old { // a suite of TLS 1.3 has the same name in both
		return name
	}
	rest = strings.NewReplacer("AES_128_CBC", "AES128", "AES_256_CBC", "AES256", "AES_", "AES", "CHACHA20_POLY1305_SHA256", "CHACHA20_POLY1305").Replace(rest)
	exchange = exchange + "-"
	if exchange == "RSA-" {
		exchange = ""
	}
	return strings.ReplaceAll(exchange, "_", "-") + strings.ReplaceAll(strings.Replace(rest, "CHACHA20_POLY1305", "CHACHA20-POLY1305", 1), "_", "-")
}

// convertCiphers converts the cipher suites of a group in any of Erlang's spellings, and reports whether t is a list of them. The suites may
// also be one text with colons between their names.
func (c *termConverter) convertCiphers(key string, t term) bool {
	if !strings.HasSuffix(key, ".ciphers") || !c.isList(key) {
		return false
	}
	suites := t.list
	switch {
	case t.text != "":
		suites = nil
		for name := range strings.SplitSeq(t.text, ":") {
			suites = append(suites, term{line: t.line, kind: scalarTerm, text: name})
		}
	case t.kind != listTerm || len(suites) == 0:
		return false
	}
	c.replace(key) // discards the suites of earlier lines
	for i, suite := range suites {
		number := strconv.Itoa(i + 1)
		if name := suiteName(suite); name != "" {
			suite = term{line: suite.line, kind: scalarTerm, text: name}
		} else if own, value, numbered := pair(suite); numbered {
			number, suite = escape(own), value
		}
		c.convertNested(key+"."+number, suite)
	}
	return true
}

// suiteName returns IANA's name for {EXCHANGE, CIPHER, MAC}, for the same with a hash at its end, and for a map with those four. It returns
// "" for any other term.
func suiteName(t term) string {
	fields := map[string]string{}
	if t.kind == tupleTerm && (len(t.list) == 3 || len(t.list) == 4) {
		for i, field := range t.list {
			fields[[]string{"key_exchange", "cipher", "mac", "prf"}[i]] = field.text
		}
	}
	for _, association := range t.entries {
		name, value, _ := pair(association)
		fields[name] = value.text
	}
	exchange, cipher, hash := fields["key_exchange"], fields["cipher"], fields["mac"]
	if exchange == "" || cipher == "" || hash == "" {
		return ""
	}
	if hash == "aead" || hash == "null" { // such a suite is named after its hash function, since it has no separate MAC
		hash = fields["prf"]
	}
	if exchange == "any" { // TLS 1.3
		return strings.ToUpper("TLS_" + cipher + "_" + hash)
	}
	return strings.ToUpper("TLS_" + exchange + "_WITH_" + cipher + "_" + hash)
}
