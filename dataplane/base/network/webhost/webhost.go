// Package webhost tells the host names that only the operator controls from those that the owner of a web site can point at a node.
//
// With such a name, a foreign page and the node have the same host in the eyes of a browser. That attack is called DNS rebinding.
package webhost

import (
	"net/netip"
	"os"
	"slices"
	"strings"
)

// IsLoopback reports whether a host, without a port, is the browser's own. That includes the names below localhost, which browsers
// resolve themselves (RFC 6761).
func IsLoopback(host string) bool {
	if address, err := netip.ParseAddr(host); err == nil {
		return address.IsLoopback()
	}
	return topLevelDomain(host) == "localhost"
}

// CanBeRebound reports whether a stranger could own a host name, given without a port. Nobody can register an IP address, a name without
// a dot, or a name in a domain for local use. This machine's own name belongs to the operator.
func CanBeRebound(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return false
	}
	if !strings.Contains(host, ".") || slices.Contains([]string{"localhost", "local", "internal"}, topLevelDomain(host)) {
		return false
	}
	own, _ := os.Hostname() // without one, no name is the machine's own
	return !strings.EqualFold(strings.TrimSuffix(host, "."), own)
}

func topLevelDomain(host string) string {
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	return host[strings.LastIndexByte(host, '.')+1:]
}
