package config

import (
	"crypto/tls"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

const certAndKey = "ssl_options.certfile = /c.pem\nssl_options.keyfile = /k.pem\n"

func TestParseSSL(t *testing.T) {
	c, warnings, err := Parse("f", []byte(certAndKey+`listeners.ssl.default = 5671
ssl_options.cacertfile = /ca.pem
ssl_options.password = secret
ssl_options.verify = verify_peer
ssl_options.fail_if_no_peer_cert = true
ssl_options.depth = 2
ssl_options.versions.1 = tlsv1.2
ssl_options.ciphers.1 = ECDHE-RSA-AES256-GCM-SHA384
ssl_options.ciphers.2 = TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
ssl_options.ciphers.3 = ECDHE-RSA-CHACHA20-POLY1305
ssl_options.honor_cipher_order = true
ssl_handshake_timeout = 3000
auth_mechanisms.2 = EXTERNAL
auth_mechanisms.1 = PLAIN
ssl_cert_login_from = subject_alternative_name
ssl_cert_login_san_type = email
ssl_cert_login_san_index = 1
`))
	if err != nil || len(warnings) > 0 {
		t.Fatalf("%v, %v", err, warnings)
	}
	want := Default()
	want.SSLListeners = []Listener{{Port: 5671}}
	want.ClientTLS = ClientTLS{
		TLS: TLS{"/ca.pem", "/c.pem", "/k.pem"}, Password: "secret", VerifyPeer: true, FailIfNoPeerCert: true, Depth: 2,
		MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS12,
		Ciphers: []uint16{tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256},
	}
	want.TLSHandshakeTimeout = 3 * time.Second
	want.AuthMechanisms = []string{"PLAIN", "EXTERNAL"}
	want.CertLogin = CertLogin{From: LoginAlternativeName, SANType: SANEmail, SANIndex: 1}
	if !reflect.DeepEqual(c, want) {
		t.Errorf("got\n%+v\nwant\n%+v", c, want)
	}
	checkSettings(t, c)
	if c.ClientTLS.Password.String() != "(hidden)" {
		t.Error("the password is shown")
	}
}

func TestParseRefusesSSL(t *testing.T) {
	const listener = "\n" + certAndKey + "listeners.ssl.1 = 5671"
	for _, tc := range []struct{ text, want string }{
		{certAndKey + "listeners.ssl.1 = 5672", "f:3: listeners.ssl.1: :5672 already has a listener"},
		{"ssl_options.verify = verify_peer" + listener, "f: ssl_options.verify = verify_peer needs ssl_options.cacertfile"},
		{"ssl_options.verify = maybe", `f:1: ssl_options.verify: "maybe" is neither verify_none nor verify_peer`},
		{"ssl_options.fail_if_no_peer_cert = true" + listener, "f: ssl_options.fail_if_no_peer_cert = true needs ssl_options.verify = verify_peer"},
		{"auth_mechanisms.1 = PLANE", `f:1: auth_mechanisms.1: "PLANE" is not one of PLAIN, AMQPLAIN, EXTERNAL, ANONYMOUS, RABBIT-CR-DEMO`},
		{"ssl_options.versions.1 = tlsv1.3\nssl_options.versions.2 = tlsv1.1" + listener, "f: ssl_options.versions: tlsv1.2 is missing: the versions must be consecutive"},
		{"ssl_options.versions.1 = sslv2", `f:1: ssl_options.versions.1: "sslv2" is not one of tlsv1.3, tlsv1.2, tlsv1.1, tlsv1`},
		{"ssl_options.versions.1 = sslv3" + listener, "f: ssl_options.versions: sslv3 is not supported; name tlsv1.3 or tlsv1.2"},
		{"ssl_options.ciphers.1 = DHE-RSA-AES256-SHA" + listener, "f: ssl_options.ciphers: none of these ciphers is supported; see rabbitmq-diagnostics cipher_suites --all"},
		{"ssl_options.password = encrypted:x" + listener, `f:1: ssl_options.password: encrypted values are not supported; write the password itself, and protect the file`},
		{"ssl_cert_login_from = email", `f:1: ssl_cert_login_from: "email" is not one of distinguished_name, common_name, subject_alternative_name`},
	} {
		if _, _, err := Parse("f", []byte(tc.text)); err == nil || err.Error() != tc.want {
			t.Errorf("%q:\n got %v\nwant %s", tc.text, err, tc.want)
		}
	}
}

func TestParseWarnsOfSSL(t *testing.T) {
	_, warnings, err := Parse("f", []byte("ssl_options.ciphers.1 = DHE-RSA-AES256-SHA\nssl_options.ciphers.2 = TLS_AES_128_GCM_SHA256\n"+
		"ssl_options.honor_cipher_order = false\nssl_options.secure_renegotiate = true"))
	if err != nil || len(warnings) != 3 || !strings.Contains(warnings[0].Text, "DHE-RSA-AES256-SHA is not supported") {
		t.Errorf("%v, %v", err, warnings)
	}
}

// Numbered lists count by their numbers, each entry once, and "none" stands above them.
func TestSSLLists(t *testing.T) {
	c, _, err := Parse("f", []byte(certAndKey+"listeners.ssl = none\nlisteners.ssl.1 = 5671\nauth_mechanisms.1 = PLAIN\nauth_mechanisms.2 = PLAIN\n"+
		"ssl_options.versions.1 = tlsv1.3\nssl_options.versions.2 = tlsv1.2\nssl_options.versions.3 = tlsv1.1\n"+
		"ssl_options.ciphers.10 = AES128-GCM-SHA256\nssl_options.ciphers.2 = ECDHE-RSA-AES128-GCM-SHA256"))
	if err != nil {
		t.Fatal(err)
	}
	want := []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_RSA_WITH_AES_128_GCM_SHA256}
	if len(c.SSLListeners) > 0 || !slices.Equal(c.AuthMechanisms, []string{"PLAIN"}) || c.ClientTLS.MinVersion != tls.VersionTLS11 || !slices.Equal(c.ClientTLS.Ciphers, want) {
		t.Errorf("listeners %v, mechanisms %v, %+v", c.SSLListeners, c.AuthMechanisms, c.ClientTLS)
	}
}
