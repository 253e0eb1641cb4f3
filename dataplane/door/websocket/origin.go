package websocket

import (
	"cmp"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"warren/dataplane/base/network/webhost"
)

// ForeignOrigin returns the origin of the page that has opened the WebSocket, if that page belongs to another site, and
// Options.OriginsKey. The origin is empty for all other clients.
func (c *Conn) ForeignOrigin() (origin, originsKey string) {
	return c.foreignOrigin, c.options.OriginsKey
}

// FromOtherHost reports whether the WebSocket was opened by a foreign page whose host is not the requested one. Unlike ForeignOrigin, it
// disregards DNS rebinding, which gives a page none of the credentials that the browser keeps for the node's real name.
func (c *Conn) FromOtherHost() bool { return c.fromOtherHost }

// isOfRequestedHost reports whether the origin of a request has the host of its header Host. Some programs send that header's value as
// their origin, without a scheme, which no browser does.
func isOfRequestedHost(r *http.Request) bool {
	if strings.EqualFold(originOf(r), r.Host) {
		return true
	}
	page, err := url.Parse(originOf(r))
	requested := url.URL{Host: r.Host}
	return err == nil && page.Hostname() != "" && strings.EqualFold(page.Hostname(), requested.Hostname())
}

// originOf returns the origin of a request. It also reads the header that drafts 7 and 8 of the protocol use.
func originOf(r *http.Request) string {
	return cmp.Or(r.Header.Get("Origin"), r.Header.Get("Sec-WebSocket-Origin"))
}

// allowsOrigin reports whether a page with this origin may connect.
func (o *Options) allowsOrigin(origin string) bool {
	return origin == "" || len(o.Origins) == 0 || o.listsOrigin(origin)
}

// listsOrigin reports whether an origin matches one of the patterns in Origins, ignoring case.
func (o *Options) listsOrigin(origin string) bool {
	return slices.ContainsFunc(o.Origins, func(pattern string) bool {
		matches, _ := path.Match(strings.ToLower(pattern), strings.ToLower(origin)) // a bad pattern matches nothing
		return matches || pattern == "*" || strings.EqualFold(pattern, origin)
	})
}

// isForeign reports whether a request comes from a page that is neither listed, nor on a loopback host, nor on the requested host. Ports
// are ignored, because a WebSocket port serves no pages. The origin "null" is foreign, because any site can obtain it with a sandboxed
// frame.
func (o *Options) isForeign(r *http.Request) bool {
	origin := originOf(r)
	if origin == "" || o.listsOrigin(origin) {
		return false
	}
	page, err := url.Parse(origin)
	if err != nil || page.Hostname() == "" {
		return true
	}
	if !isOfRequestedHost(r) {
		return !webhost.IsLoopback(page.Hostname())
	}
	// An attacker may have pointed the name at this node (DNS rebinding). That fails for an https page, which must check the node's
	// certificate.
	return page.Scheme != "https" && webhost.CanBeRebound(page.Hostname())
}
