//go:build browser

package browser

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"warren/integration/cluster"
	"warren/integration/harness"
)

const (
	clientSecret = "the-clients-secret"
	tokenLife    = 8 * time.Second
)

// signOnProvider is an OpenID provider with one client. It asks who signs in, and takes each code and refresh token once.
type signOnProvider struct {
	*httptest.Server
	issuer *harness.TokenIssuer
	home   string // of the console

	mu                    sync.Mutex
	codes                 map[string]url.Values // the request for each
	refresh               map[string]string     // users, by their refresh tokens
	renewals, revocations int
	down                  bool
}

var signOnScopes = map[string]string{"operator": "rabbitmq.tag:administrator rabbitmq.read:*/*", "visitor": "rabbitmq.read:*/*"}

func newSignOnProvider(t *testing.T) *signOnProvider {
	p := &signOnProvider{issuer: harness.NewTokenIssuer(t), codes: map[string]url.Values{}, refresh: map[string]string{}}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]string{
			"authorization_endpoint": p.URL + "/authorize", "token_endpoint": p.URL + "/token",
			"revocation_endpoint": p.URL + "/revoke", "end_session_endpoint": p.URL + "/end",
		})
	})
	mux.HandleFunc("GET /authorize", p.authorize)
	mux.HandleFunc("POST /token", p.token)
	mux.HandleFunc("POST /revoke", func(_ http.ResponseWriter, r *http.Request) {
		delete(p.refresh, r.FormValue("token"))
		p.revocations++
	})
	mux.HandleFunc("GET /end", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `<!DOCTYPE html>Goodbye, %s. <a href="%s">Back</a>`, html.EscapeString(r.FormValue("id_token_hint")),
			html.EscapeString(r.FormValue("post_logout_redirect_uri")))
	})
	mux.HandleFunc("GET /portal", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `<!DOCTYPE html><form method="post" action="%slogin"><input type="hidden" name="access_token" value="%s"><button>Open</button></form>`,
			p.home, p.issuer.Token("operator", time.Hour, signOnScopes["operator"]))
	})
	mux.HandleFunc("GET /favicon.ico", func(http.ResponseWriter, *http.Request) {})
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.down {
			http.Error(w, "maintenance", http.StatusServiceUnavailable)
			return
		}
		mux.ServeHTTP(w, r)
	}))
	t.Cleanup(p.Close)
	return p
}

func (p *signOnProvider) with(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (p *signOnProvider) authorize(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	if q.Get("client_id") != "console" || q.Get("audience") != "rabbitmq" || q.Get("scope") != "openid profile rabbitmq" ||
		q.Get("redirect_uri") != p.home+"js/oidc-oauth/login-callback.html" {
		http.Error(w, "not registered: "+r.URL.RawQuery, http.StatusBadRequest)
		return
	}
	link := func(text string, answer url.Values) {
		fmt.Fprintf(w, `<a href="%s">%s</a> `, html.EscapeString(q.Get("redirect_uri")+"?"+answer.Encode()), text)
	}
	fmt.Fprint(w, "<!DOCTYPE html>")
	for user := range signOnScopes {
		code, request := rand.Text(), r.URL.Query()
		request.Set("user", user)
		p.codes[code] = request
		link(user, url.Values{"code": {code}, "state": {q.Get("state")}})
		link(user+" of another sign-in", url.Values{"code": {code}, "state": {"another"}})
	}
	link("Cancel", url.Values{"error": {"access_denied"}, "error_description": {"<b>cancelled</b>"}, "state": {q.Get("state")}})
}

func (p *signOnProvider) token(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	user := p.refresh[r.FormValue("refresh_token")]
	delete(p.refresh, r.FormValue("refresh_token"))
	if user != "" {
		p.renewals++
	}
	request := p.codes[r.FormValue("code")]
	delete(p.codes, r.FormValue("code"))
	if request.Get("code_challenge") == oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) &&
		request.Get("redirect_uri") == r.FormValue("redirect_uri") {
		user = request.Get("user")
	}
	if user == "" || r.FormValue("client_secret") != clientSecret {
		http.Error(w, `{"error":"invalid_grant"}`, http.StatusBadRequest)
		return
	}
	refresh := rand.Text()
	p.refresh[refresh] = user
	_ = json.NewEncoder(w).Encode(map[string]any{
		"access_token": p.issuer.Token(user, tokenLife, signOnScopes[user]), "token_type": "Bearer", "refresh_token": refresh,
		"id_token": user, "expires_in": tokenLife / time.Second,
	})
}

func (p *signOnProvider) configuration() string {
	return "auth_backends.1 = oauth2\nauth_backends.2 = internal\nauth_oauth2.resource_server_id = rabbitmq\n" +
		"auth_oauth2.jwks_uri = " + p.issuer.URL + "\nauth_oauth2.https.cacertfile = " + p.issuer.Authority + "\nmanagement.oauth_enabled = true\n"
}

// A user signs in at a provider, stays signed in for longer than a token lasts and through another node, and signs out of both.
func TestSingleSignOn(t *testing.T) {
	p := newSignOnProvider(t)
	c := cluster.StartConfigured(t, 2, p.configuration()+"management.oauth_provider_url = "+p.URL+"\nmanagement.oauth_client_id = console\n"+
		"management.oauth_client_secret = "+clientSecret+"\nmanagement.oauth_scopes = openid profile rabbitmq\n")
	front := newFront(t, c)
	p.with(func() { p.home = front.server.URL + "/" })
	b := startBrowser(t, front.server.URL+"/")
	b.look("light", 1280)
	b.call("Page.navigate", map[string]any{"url": b.home + "#/nodes"}, nil)
	try := func(choice string) {
		t.Helper()
		b.click("Sign in with single sign-on")
		b.click(choice)
	}
	b.sees("Sign in with single sign-on")
	b.wait("there is no field for a password", `!document.querySelector('[name=password]')`)
	try("operator")
	b.sees("operator · Sign out")
	b.wait("the address is that of the first screen, without the code", `location.href === `+quoted(b.home+"#/nodes"))

	front.choose(t, c, 2)
	cluster.Eventually(t, harness.Hang, "the first token has expired", func() (over bool) { p.with(func() { over = p.renewals >= 3 }); return over })
	c.Ctl(1, "add_vhost", "later")
	b.open("vhosts")
	b.sees("later", "operator · Sign out")
	b.click("Sign out")
	b.sees("Goodbye, operator")
	p.with(func() {
		if p.revocations != 1 {
			t.Errorf("%d refresh tokens are revoked", p.revocations)
		}
	})
	b.click("Back")

	for choice, refusal := range map[string]string{
		"visitor":                     "The token has no scope for the tag management",
		"operator of another sign-in": "This sign-in was not begun in this tab",
		"Cancel":                      "The provider refuses the sign-in: <b>cancelled</b>",
	} {
		try(choice)
		b.sees(refusal)
	}
	try("operator")
	b.sees("operator · Sign out")
	p.with(func() { clear(p.refresh) }) // the user is removed at the provider
	b.sees("Sign in with single sign-on")

	p.with(func() { p.down = true })
	c.StopNode(2) // it has kept the provider's description
	c.StartNode(2)
	b.click("Sign in with single sign-on")
	b.sees("Single sign-on failed: the node could not read the provider's description", "status 503")

	_, settings := harness.HTTPAPI(t, c, 1, "GET", "auth", "")
	_, effective := harness.HTTPAPI(t, c, 1, "GET", "config/effective", "")
	if all := settings + effective + c.Log(1) + c.Log(2); strings.Contains(all, clientSecret) || !strings.Contains(effective, "oauth_client_secret") {
		t.Errorf("the client's secret is shown, or its key is not:\n%s", all)
	}
}

// A provider's own page posts a token to the console, which also takes a password here.
func TestSignOnThatBeginsAtTheProvider(t *testing.T) {
	p := newSignOnProvider(t)
	c := cluster.StartConfigured(t, 1, p.configuration()+"management.oauth_provider_url = "+p.URL+"/portal\n"+
		"management.oauth_initiated_logon_type = idp_initiated\nmanagement.oauth_disable_basic_auth = false\n")
	p.with(func() { p.home = c.HTTPAddress(1) + "/" })
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.click("Sign out")
	b.click("Sign in with single sign-on")
	b.click("Open")
	b.sees("operator · Sign out")
	b.ready()
	b.clean("signing in")
}
