// Package webhost distinguishes host names that only the operator controls from those that the owner of a web site can point at a node.
//
// With a name of the second kind, a browser treats a foreign page and the node as the same host. That attack is called DNS rebinding.
package webhost

import (
	"net/netip"
	"os"
	"slices"
	"strings"
)

// IsLoopback reports whether a host, given without a port, is the browser's own machine. That includes the names below localhost, which
// browsers resolve themselves (RFC 6761).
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
	own, _ := os.Hostname() // on failure, no name counts as the machine's own
	return !strings.EqualFold(strings.TrimSuffix(host, "."), own)
}

func topLevelDomain(host string) string {
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	return host[strings.LastIndexByte(host, '.')+1:]
}
