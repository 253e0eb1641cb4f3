//go:build ci

package integration

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
)

// The spellings that OpenLDAP accepts are one user, and the cluster's own user of such a name is another.
func TestOpenLDAPSpellingsAreOneUser(t *testing.T) {
	t.Parallel()
	files := newAuthority(t, "directory").issue("slapd")
	port, _ := startSlapd(t, files)
	c := cluster.StartConfigured(t, 2, directoryKeys(port, files)+
		"auth_ldap.dn_lookup_bind.user_dn = cn=broker,dc=test\nauth_ldap.dn_lookup_bind.password = of the broker\n")
	const user, namesake = "ldap-nothing", "Ldap-Nothing"
	c.Ctl(1, "add_vhost", "v")
	c.Ctl(1, "add_user", user, "internal")
	c.Ctl(1, "set_user_limits", user, `{"max-connections":3}`)
	c.Ctl(1, "add_user", namesake, "internal")
	c.Ctl(1, "set_permissions", "-p", "v", namesake, ".*", ".*", ".*")
	dial := func(name, password string) (*amqp.Connection, error) {
		login := &amqp.PlainAuth{Username: name, Password: password}
		return amqp.DialConfig("amqp://"+c.Address(2), amqp.Config{Vhost: "v", SASL: []amqp.Authentication{login}})
	}
	connect := func(name, password string) *amqp.Connection {
		conn, err := dial(name, password)
		if err != nil {
			t.Fatalf("%q: %v", name, err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	other := connect(namesake, "internal")
	var spelled []*amqp.Connection
	for _, name := range []string{"LDAP-NOTHING", "  ldap-nothing ", "\uFF4Cdap-nothing"} {
		spelled = append(spelled, connect(name, "directory"))
	}
	if _, err := dial("ldap-Nothing", "directory"); err == nil {
		t.Error("another spelling escapes the user's limit")
	}
	address := strings.Replace(c.HTTPAddress(2), "://", "://LDAP-nothing:directory@", 1)
	live, err := (&http.Client{Timeout: time.Minute}).Get(address + "/api/live?get=whoami")
	if err != nil || live.StatusCode != http.StatusOK {
		t.Fatal(live, err)
	}
	defer live.Body.Close()

	c.Ctl(1, "delete_user", user)
	if _, err := spelled[0].Channel(); err != nil {
		t.Errorf("deleting a user of the cluster has closed a user of the directory: %v", err)
	}
	c.Ctl(1, "close_all_user_connections", user, "left")
	for _, conn := range spelled {
		cluster.Eventually(t, 20*time.Second, "each spelling is closed", conn.IsClosed)
	}
	if _, err := io.ReadAll(live.Body); err != nil {
		t.Errorf("the live answer goes on: %v", err)
	}
	if _, err := other.Channel(); err != nil {
		t.Errorf("the cluster's own user is closed: %v", err)
	}
}
