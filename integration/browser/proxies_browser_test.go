//go:build browser

package browser

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// worksBehindProxy looks at a queue in the virtual host /, whose name a proxy may spoil, sees it change, and deletes it.
func worksBehindProxy(t *testing.T, b *browser, c *cluster.Cluster, queue string) {
	t.Helper()
	b.open("queues")
	harness.DeclareQueue(t, c, 1, queue)
	b.sees(queue)
	b.wait("a request about the queue is answered", `import('./lib/api.js')
		.then((api) => api.get(api.path`+"`queues/${'/'}/${"+quoted(queue)+"}`"+`)).then((q) => q.vhost === '/')`)
	b.call("Page.reload", nil, nil)
	b.sees(queue, "Sign out")
	b.wait("the queue is deleted", `import('./lib/api.js')
		.then((api) => api.remove(api.path`+"`queues/${'/'}/${"+quoted(queue)+"}`"+`)).then(() => true)`)
}

func signInAsGuest(b *browser) {
	b.fill(map[string]string{"name": "guest", "password": "wrong"})
	b.click("Sign in")
	b.sees("The name or the password is wrong.") // in the page, and not in a dialog of the browser
	b.fill(map[string]string{"name": "guest", "password": "guest"})
	b.click("Sign in")
	b.sees("guest · Sign out")
}

func TestConsoleBehindNginx(t *testing.T) {
	c := cluster.StartConfigured(t, 1, "management.path_prefix = /warren")
	address := harness.FreeAddress(t)
	settings := "daemon off; master_process off; pid pid; events {}\nhttp { access_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		settings += kind + "_temp_path temp;\n"
	}
	settings += "server { listen " + address + ";\n" + harness.ProxyExample(t, 1, "http://host1:15672", c.HTTPAddress(1)) + "} }"
	harness.StartProxy(t, address, settings, "/usr/sbin/nginx", "-e", "stderr", "-p", ".", "-c")
	for _, site := range []string{"http://" + address, siteNamed("proxy", "http://"+address)} { // nginx replaces the header Host
		b := startBrowser(t, site+"/warren/")
		b.look("light", 1280)
		b.call("Page.navigate", map[string]any{"url": strings.TrimSuffix(b.home, "/")}, nil)
		signInAsGuest(b)
		worksBehindProxy(t, b, c, "orders")
	}
}

// newOpenProvider is an OpenID provider that signs everybody in at once, as ada.
func newOpenProvider(t *testing.T, issuer *harness.TokenIssuer) (address string) {
	mux := http.NewServeMux()
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	answer := func(w http.ResponseWriter, document map[string]any) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(document)
	}
	mux.Handle("/keys", issuer.Config.Handler)
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		answer(w, map[string]any{
			"issuer": server.URL, "authorization_endpoint": server.URL + "/authorize", "token_endpoint": server.URL + "/token",
			"jwks_uri": server.URL + "/keys", "id_token_signing_alg_values_supported": []string{"ES256"},
		})
	})
	mux.HandleFunc("/authorize", func(w http.ResponseWriter, r *http.Request) {
		back := url.Values{"code": {"nonce " + r.FormValue("nonce")}, "state": {r.FormValue("state")}}
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+back.Encode(), http.StatusFound)
	})
	mux.HandleFunc("/token", func(w http.ResponseWriter, r *http.Request) {
		id, _ := jwt.Signed(issuer.Signer).Claims(map[string]any{ // the proxy refuses an empty one
			"iss": server.URL, "aud": "warren-console", "sub": "ada", "email": "ada@example.com", "email_verified": true,
			"exp": time.Now().Add(time.Hour).Unix(), "nonce": strings.TrimPrefix(r.FormValue("code"), "nonce "),
		}).Serialize()
		scopes := signOnScopes["operator"] + " rabbitmq.configure:*/*" // worksBehindProxy deletes a queue
		answer(w, map[string]any{
			"access_token": issuer.Token("ada", time.Hour, scopes), "id_token": id, "token_type": "Bearer", "expires_in": 3600,
		})
	})
	return server.URL
}

// outlastsExpiredTokens plays an expiry: the node refuses the token within a stream, and then once more at a request.
func outlastsExpiredTokens(b *browser) {
	b.wait("the refusals are prepared", `import('./lib/live.js').then((live) => {
		const real = fetch, answer = { error: 'not_authorized', reason: 'Login failed' };
		const event = (get) => 'id: x\ndata: ' + JSON.stringify({ get, status: 401, answer }) + '\n\n';
		const refusals = [
			(url) => new Response(url.searchParams.getAll('get').map((_, i) => event(i)).join('')),
			() => new Response(JSON.stringify(answer), { status: 401 }),
		];
		window.fetch = async (url, options) => {
			if (refusals.length > 0 && url.pathname.endsWith('/live')) return refusals.shift()(url);
			const got = await real(url, options);
			window.recovered ||= got.ok && refusals.length === 0;
			return got;
		};
		live.renew();
		return true;
	})`)
	b.wait("the console asks again", `window.recovered`)
	b.sees("ada · Sign out")
}

func TestConsoleBehindOAuth2Proxy(t *testing.T) {
	issuer := harness.NewTokenIssuer(t)
	provider := newOpenProvider(t, issuer)
	c := cluster.StartConfigured(t, 1, "auth_backends.1 = oauth2\nauth_backends.2 = internal\nauth_oauth2.resource_server_id = rabbitmq\n"+
		"auth_oauth2.jwks_uri = "+issuer.URL+"\nauth_oauth2.https.cacertfile = "+issuer.Authority+"\n")
	for _, proof := range []string{"token", "cookie"} {
		t.Run(proof, func(t *testing.T) {
			address := harness.FreeAddress(t)
			settings := harness.ProxyExample(t, 2, "0.0.0.0:4180", address, "http://host1:15672", c.HTTPAddress(1),
				"https://sso.example.com/realms/main", provider)
			if proof == "cookie" {
				settings = settings[:strings.Index(settings, "injectRequestHeaders")] + settings[strings.Index(settings, "providers:"):]
			}
			harness.StartProxy(t, address, settings, "oauth2-proxy", "--cookie-secret", strings.Repeat("s", 16), "--cookie-secure=false",
				"--cookie-samesite", "lax", "--email-domain", "*", "--skip-provider-button", "--alpha-config")
			b := startBrowser(t, "http://"+address+"/")
			b.look("light", 1280)
			b.call("Page.navigate", map[string]any{"url": b.home}, nil)
			if proof == "cookie" {
				signInAsGuest(b)
			} else {
				b.sees("ada · Sign out")
			}
			worksBehindProxy(t, b, c, "by-"+proof)
			if proof == "token" {
				outlastsExpiredTokens(b)
			}

			b.call("Network.clearBrowserCookies", nil, nil)
			b.wait("another screen is asked for", `(location.hash = "#/exchanges", true)`)
			b.sees("Reload the page to sign in there again")
		})
	}
}
