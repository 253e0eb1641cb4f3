//go:build ci

package integration

import (
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
)

// A secret is put into every place that can hold one. None is in what an operator sends away.
func TestSecretsStayHome(t *testing.T) {
	t.Parallel()
	// The service hangs up, so that the node logs the URL that it asked.
	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer service.Close()
	url := strings.Replace(service.URL, "://", "://warren:hunter2-service@", 1) + "/user?api_key=hunter2-key"
	c := cluster.StartConfigured(t, 1, "log.level = debug\ndefault_pass = hunter2-default\n"+
		"auth_backends.1 = internal\nauth_backends.2.authn = http\nauth_backends.2.authz = internal\nauth_http.user_path = "+url+"\n"+
		"auth_ldap.other_bind.user_dn = cn=warren\nauth_ldap.other_bind.password = hunter2-ldap\nmanagement.oauth_client_secret = hunter2-client\n")
	cookie, err := os.ReadFile(c.CookieFile())
	if err != nil {
		t.Fatal(err)
	}
	hash := base64.StdEncoding.EncodeToString([]byte(strings.Repeat("salt", 9)))
	c.Ctl(1, "change_password", "guest", "guest")
	c.Ctl(1, "add_user", "hashed", hash, "--pre-hashed-password")
	plantSecrets(t, c)
	cluster.Eventually(t, 30*time.Second, "the shovel and the link have failed", func() bool {
		return strings.Contains(c.Ctl(1, "shovel_status"), "ACCESS_REFUSED") && strings.Contains(c.Ctl(1, "federation_status"), "ACCESS_REFUSED")
	})
	sent := map[string]string{
		"report": c.Ctl(1, "report"), "report as JSON": c.Ctl(1, "report", "--formatter", "json"), "environment": c.Ctl(1, "environment"),
		"shovel_status": c.Ctl(1, "shovel_status"), "federation_status": c.Ctl(1, "federation_status"), "log": c.Log(1),
	}
	sent["bundle"] = bundleText(t, c)
	for name, text := range sent {
		for _, found := range plantedSecret.FindAllString(text, 5) {
			t.Errorf("%s has a secret: %s", name, found)
		}
		if strings.Contains(text, strings.TrimSpace(string(cookie))) || strings.Contains(text, hash) {
			t.Errorf("%s has the cookie or a password's hash", name)
		}
	}
	if want := "amqp://mover:(hidden)@" + c.Address(1); !strings.Contains(sent["report"], want) {
		t.Errorf("the report lacks %s", want)
	}
	if !strings.Contains(c.Ctl(1, "list_parameters"), "hunter2-shovel") {
		t.Error("list_parameters, which scripts compare with what they set, hides the password")
	}
}
