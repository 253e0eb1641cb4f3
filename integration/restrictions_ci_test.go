//go:build ci

package integration

import (
	"crypto/tls"
	"errors"
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// One node has all the settings that restrict, and keeps to each.
func TestRestrictingSettings(t *testing.T) {
	t.Parallel()
	ours, foreign, store := newAuthority(t, "ours"), newAuthority(t, "foreign"), newAuthority(t, "store")
	ours.revoke(66)
	listed := foreign.client(1, "guest")
	store.write("listed.pem", "CERTIFICATE", listed.Certificate[0])
	address := harness.FreeAddress(t)
	c := rightsCluster{Cluster: cluster.StartConfigured(t, 1, certificateLoginKeys(address, ours.issue("node"))+strings.Join([]string{
		"trust_store.directory = " + store.dir, "ssl_options.crl_check = peer", "warren.crl.directories.1 = " + ours.dir,
		"credential_validator.validation_backend = rabbit_credential_validator_min_password_length", "credential_validator.min_length = 5",
		"password_hashing_module = rabbit_password_hashing_sha512", "vhost_max = 2", "cluster_queue_limit = 1",
		"runtime_parameters.limits.federation-upstream = 1", "channel_max_per_node = 3", "consumer_max_per_channel = 1",
	}, "\n"))}
	c.checkPasswordSettings(t)
	c.checkQuotas(t)
	c.expect(t, rightsAdministrator, "POST", "definitions", `{"users":[{"name":"Users,ada","password":"unused"}],`+
		`"permissions":[{"user":"Users,ada","vhost":"/","configure":"","write":"","read":""}]}`, http.StatusNoContent, "")
	password := &amqp.PlainAuth{Username: "guest", Password: "guest"}
	for name, tc := range map[string]struct {
		login amqp.Authentication
		own   []tls.Certificate
		want  bool
	}{
		"no certificate":         {password, nil, false},
		"in the trust store":     {&amqp.ExternalAuth{}, []tls.Certificate{listed}, true},
		"not in the trust store": {password, []tls.Certificate{foreign.client(1, "guest")}, false},
		"revoked":                {password, []tls.Certificate{ours.client(66, "guest")}, false},
		"two names of a user":    {&amqp.ExternalAuth{}, []tls.Certificate{ours.client(3, "Users", "ada")}, true},
		"a user's name and more": {&amqp.ExternalAuth{}, []tls.Certificate{ours.client(4, "guest", "visitor")}, false},
	} {
		conn, err := dialWithCertificate(address, "/", tc.login, tc.own...)
		if (err == nil) != tc.want {
			t.Errorf("%s: got %v, want admitted = %v", name, err, tc.want)
		}
		if err == nil {
			conn.Close()
		}
	}
	c.checkClientLimits(t)

	late := ours.client(67, "guest")
	waiting, err := tls.Dial("tcp", address, &tls.Config{
		InsecureSkipVerify: true, Certificates: []tls.Certificate{late},
		MaxVersion: tls.VersionTLS12, // with 1.3, Dial returns before the node has seen the certificate
	})
	if err != nil {
		t.Fatal(err)
	}
	defer waiting.Close()
	ours.revoke(67)
	cluster.Eventually(t, harness.Hang, "the new list is read", func() bool {
		conn, err := dialWithCertificate(address, "/", password, late)
		if err == nil {
			conn.Close()
		}
		return err != nil
	})
	if _, err := amqp.Open(waiting, amqp.Config{Vhost: "/", SASL: []amqp.Authentication{password}}); !errors.Is(err, amqp.ErrCredentials) {
		t.Errorf("a login with a certificate that was revoked after the handshake: %v", err)
	}
}
