package management

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"warren/dataplane/base/network/webhost"
	"warren/metadata/base/bounds"
)

// getsWithSideEffects are the endpoints whose GET has side effects: it declares a queue and takes messages from it.
var getsWithSideEffects = []string{"aliveness-test/{vhost}", "trace/{vhost}"}

// checkOrigin protects against cross-site request forgery: it refuses a change that a browser sends for a page of another origin. Such a
// page could use guest's well-known password, or credentials that the browser adds by itself: a remembered login, a client certificate, or
// a proxy's cookie.
func (a *API) checkOrigin(r *http.Request, e *endpoint) error {
	origin := r.Header.Get("Origin")
	if a.trustsOrigin(origin) {
		return nil
	}
	// Over plain HTTP browsers omit Sec-Fetch-Site, and a proxy may replace Host, so the console's origin would look foreign. The
	// console's header is proof enough: a browser lets a foreign page set a header only if setCORSHeaders has allowed that.
	if r.Header.Get("Sec-Fetch-Site") == "" && fromConsole(r) {
		return nil
	}
	judged := *r
	if slices.Contains(getsWithSideEffects, e.path) {
		judged.Method = http.MethodPost
	}
	if new(http.CrossOriginProtection).Check(&judged) == nil {
		return nil
	}
	if origin == "" || origin == "null" {
		origin = "ORIGIN"
	}
	return &fault{status: http.StatusForbidden, kind: "not_authorised", reason: fmt.Sprintf(
		"A web page of another origin has sent this request. To trust that page, set management.cors.allow_origins.1 = %s",
		bounds.Clip(origin, bounds.Name))}
}

// reboundOrigin detects possible DNS rebinding. It returns the origin of a browser's request if an attacker could have pointed its host
// name at this node, and otherwise "". The attacker's page would have the API's own origin, so checkOrigin cannot distinguish it from the
// console.
func (a *API) reboundOrigin(r *http.Request) string {
	// A page cannot keep its browser from sending Accept-Language, and most other programs send neither header.
	fromBrowser := r.Header["Accept-Language"] != nil || r.Header["Origin"] != nil
	// Browsers send Sec-Fetch-Mode only to loopback hosts and over TLS, even if a proxy terminates it. With TLS, the certificate proves the
	// name.
	verified := r.TLS != nil || r.Header.Get("Sec-Fetch-Mode") != ""
	page := url.URL{Scheme: "http", Host: r.Host}
	if !fromBrowser || verified || !webhost.CanBeRebound(page.Hostname()) || a.trustsOrigin(page.String()) || a.trustsOrigin(r.Header.Get("Origin")) {
		return ""
	}
	return page.String()
}

func fromConsole(r *http.Request) bool { return r.Header.Get("X-Requested-With") == "warren-console" }

// trustsOrigin reports whether the configuration lets the pages of an origin use the API.
func (a *API) trustsOrigin(origin string) bool {
	return origin != "" && (slices.Contains(a.cfg.Origins, origin) || slices.Contains(a.cfg.Origins, "*"))
}

// setCORSHeaders sets the CORS headers that let scripts of the configured origins use the API.
func (a *API) setCORSHeaders(w http.ResponseWriter, r *http.Request) {
	origin := r.Header.Get("Origin")
	if !a.trustsOrigin(origin) {
		return
	}
	h := w.Header()
	h.Set("Access-Control-Allow-Origin", origin)
	h.Set("Access-Control-Allow-Credentials", "true")
	if r.Method == http.MethodOptions {
		h.Set("Access-Control-Max-Age", strconv.Itoa(int(a.cfg.OriginMaxAge/time.Second)))
		h.Set("Access-Control-Allow-Methods", "GET, HEAD, PUT, POST, DELETE, OPTIONS")
		if headers := r.Header.Get("Access-Control-Request-Headers"); headers != "" {
			h.Set("Access-Control-Allow-Headers", headers)
		}
	}
}
