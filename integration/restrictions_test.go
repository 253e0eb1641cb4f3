package integration

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/link"
	"warren/integration/cluster"
)

func certificateLoginKeys(address string, files link.TLSFiles) string {
	return fmt.Sprintf("listeners.ssl.1 = %s\nssl_options.certfile = %s\nssl_options.keyfile = %s\nssl_options.cacertfile = %s\n"+
		"ssl_options.verify = verify_peer\nauth_mechanisms.1 = EXTERNAL\nauth_mechanisms.2 = PLAIN\nssl_cert_login_from = common_name\n",
		address, files.Cert, files.Key, files.CA)
}

func dialWithCertificate(address, vhost string, login amqp.Authentication, own ...tls.Certificate) (*amqp.Connection, error) {
	return amqp.DialConfig("amqps://"+address, amqp.Config{
		Vhost: vhost, SASL: []amqp.Authentication{login}, TLSClientConfig: &tls.Config{InsecureSkipVerify: true, Certificates: own},
	})
}

// client makes a certificate with a serial number and common names.
func (a *authority) client(serial int64, names ...string) tls.Certificate {
	var subject pkix.Name
	for _, name := range names {
		subject.ExtraNames = append(subject.ExtraNames, pkix.AttributeTypeAndValue{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: name})
	}
	key := a.newKey()
	der := a.sign(&x509.Certificate{SerialNumber: big.NewInt(serial), Subject: subject, NotBefore: a.cert.NotBefore, NotAfter: a.cert.NotAfter}, key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// revoke lets the authority sign lists, and writes one into its directory.
func (a *authority) revoke(serial int64) {
	a.cert.KeyUsage |= x509.KeyUsageCRLSign
	der := a.sign(a.cert, a.key)
	a.write("ca.pem", "CERTIFICATE", der)
	cert, err := x509.ParseCertificate(der)
	if err == nil {
		der, err = x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
			Number: big.NewInt(1), NextUpdate: a.cert.NotAfter,
			RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: big.NewInt(serial), RevocationTime: time.Now()}},
		}, cert, a.key)
	}
	if err != nil {
		a.t.Fatal(err)
	}
	a.write("list.pem", "X509 CRL", der)
}

func (c rightsCluster) checkPasswordSettings(t *testing.T) {
	const short = "minimum required password length is 5"
	a := rightsAdministrator
	for _, args := range [][]string{{"add_user", "app", "four"}, {"change_password", "guest", "four"}} {
		if r := c.Tool("rabbitmqctl", 1, args...); r.Code == 0 || !strings.Contains(r.Stderr, short) {
			t.Errorf("%v: got %+v, want a refusal", args, r)
		}
	}
	c.expect(t, a, "PUT", "users/app", `{"password":"four","tags":""}`, http.StatusBadRequest, short)
	c.expect(t, a, "PUT", "users/app", `{"password":"","tags":""}`, http.StatusBadRequest, short)
	c.expect(t, a, "POST", "definitions", `{"users":[{"name":"app","password":"four"}]}`, http.StatusBadRequest, short)
	c.expect(t, a, "PUT", "users/app", `{"password":"longer","tags":"management"}`, http.StatusCreated, "")
	c.expect(t, rightsLogin{name: "app", password: "longer"}, "GET", "whoami", "", http.StatusOK, "")
	for _, user := range []string{"app", "guest"} {
		c.expect(t, a, "GET", "users/"+user, "", http.StatusOK, "rabbit_password_hashing_sha512")
	}
}

func (c rightsCluster) checkQuotas(t *testing.T) {
	a := rightsAdministrator
	c.expect(t, a, "POST", "definitions", `{"vhosts":[{"name":"a"},{"name":"b"}]}`, http.StatusBadRequest, "vhost limit (2) is reached")
	for _, q := range []struct{ path, body, setting string }{
		{"vhosts/", `{"description":"d"}`, "vhost_max"}, {"queues/%2F/", "{}", "queue limit in cluster"},
		{"parameters/federation-upstream/%2F/", `{"value":{"uri":"amqp://"}}`, "runtime_parameters.limits"},
	} {
		c.expect(t, a, "PUT", q.path+"a", q.body, http.StatusCreated, "")
		c.expect(t, a, "PUT", q.path+"a", q.body, http.StatusNoContent, "")
		c.expect(t, a, "PUT", q.path+"b", q.body, http.StatusBadRequest, q.setting)
	}
	if r := c.Tool("rabbitmqctl", 1, "add_vhost", "b"); r.Code == 0 || !strings.Contains(r.Stderr, "vhost_max") {
		t.Errorf("add_vhost beyond the limit: %+v", r)
	}
}

func (c rightsCluster) checkClientLimits(t *testing.T) {
	for want, use := range map[string]func(*amqp.Connection) error{
		"reached maximum (1) of consumers per channel": func(conn *amqp.Connection) error {
			return rightsChannel(conn, func(ch *amqp.Channel) error {
				consume := func(tag string) error { _, err := ch.Consume("a", tag, true, false, false, false, nil); return err }
				if errors.Join(consume("cancelled"), ch.Cancel("cancelled", false), consume("first")) != nil {
					return errors.New("a consumer within the limit was refused")
				}
				return consume("second")
			})
		},
		"has reached the maximum allowed limit of (3)": func(conn *amqp.Connection) (err error) {
			for range 3 {
				if _, err := conn.Channel(); err != nil {
					return errors.New("a channel within the limit was refused")
				}
			}
			_, err = conn.Channel()
			return err
		},
	} {
		cluster.Eventually(t, 10*time.Second, "earlier channels are closed", func() bool { return c.Ctl(1, "list_channels", "-s") == "" })
		conn, err := amqp.Dial(c.URI(1))
		if err != nil {
			t.Fatal(err)
		}
		if err := use(conn); code(err) != amqp.NotAllowed || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		conn.Close()
	}
}
