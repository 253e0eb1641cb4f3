//go:build ci

package integration

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-ldap/ldap/v3"
	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/link"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// slapdConfiguration is that of a directory that answers only over TLS, and only to those who have logged in.
const slapdConfiguration = `include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
modulepath /usr/lib/ldap
moduleload back_mdb
pidfile %[1]s/pid
TLSCertificateFile %[2]s
TLSCertificateKeyFile %[3]s
security tls=1
database mdb
suffix dc=test
directory %[1]s
dbnosync
access to attrs=userPassword by * auth
access to * by users read by * auth
`

// directoryEntries has a person for each set of rights of the matrix, whose entry is not named after the login. Who has a right is in
// the group of that name; for read, through two nested groups that also contain each other.
func directoryEntries() string {
	var b strings.Builder
	entry := func(dn, class string, attributes ...string) {
		fmt.Fprintf(&b, "dn: %s\nobjectClass: %s\n%s\n\n", dn, class, strings.Join(attributes, "\n"))
	}
	person := func(lacks string) string { return "cn=Person " + lacks + ",ou=people,dc=test" }
	entry("dc=test", "domain", "dc: test")
	entry("ou=people,dc=test", "organizationalUnit", "ou: people")
	entry("ou=groups,dc=test", "organizationalUnit", "ou: groups")
	entry("cn=broker,dc=test", "person", "cn: broker", "sn: b", "userPassword: of the broker")
	entry("cn=Outsider,dc=test", "inetOrgPerson", "cn: Outsider", "sn: o", "uid: outsider", "userPassword: directory")
	for _, lacks := range rightsLacking {
		entry(person(lacks), "inetOrgPerson", "cn: Person "+lacks, "sn: p", "uid: ldap-"+lacks, "userPassword: directory", "ou: staff", "ou: "+lacks)
	}
	for group, right := range map[string]string{"vhost-v": "vhost", "vhost-home": "", "configure": "configure", "write": "write", "team": "read"} {
		attributes := []string{"cn: " + group}
		for _, lacks := range rightsLacking {
			if lacks != right {
				attributes = append(attributes, "member: "+person(lacks))
			}
		}
		if group == "team" {
			attributes = append(attributes, "member: cn=department,ou=groups,dc=test")
		}
		entry("cn="+group+",ou=groups,dc=test", "groupOfNames", attributes...)
	}
	entry("cn=department,ou=groups,dc=test", "groupOfNames", "cn: department", "member: cn=team,ou=groups,dc=test")
	entry("cn=read,ou=groups,dc=test", "groupOfNames", "cn: read", "member: cn=department,ou=groups,dc=test")
	return b.String()
}

// startSlapd runs Debian's OpenLDAP on loopback until stop is called or the test ends.
func startSlapd(t *testing.T, files link.TLSFiles) (port string, stop func()) {
	dir := t.TempDir()
	conf := filepath.Join(dir, "slapd.conf")
	if err := os.WriteFile(conf, fmt.Appendf(nil, slapdConfiguration, dir, files.Cert, files.Key), 0o600); err != nil {
		t.Fatal(err)
	}
	fill := exec.Command("/usr/sbin/slapadd", "-f", conf)
	fill.Stdin = strings.NewReader(directoryEntries())
	if out, err := fill.CombinedOutput(); err != nil {
		t.Fatalf("slapadd (Debian's package slapd; make ci-test installs it): %v\n%s", err, out)
	}
	address := harness.FreeAddress(t)
	server := exec.Command("/usr/sbin/slapd", "-f", conf, "-h", "ldap://"+address, "-d", "0")
	server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	stop = func() { _, _ = server.Process.Kill(), server.Wait() } // it may have been stopped before
	t.Cleanup(stop)
	cluster.Eventually(t, 20*time.Second, "slapd listens", func() bool {
		conn, err := ldap.DialURL("ldap://" + address)
		return err == nil && conn.Close() == nil
	})
	_, port, _ = net.SplitHostPort(address)
	return port, stop
}

const directoryQueries = `
auth_ldap.queries.vhost_access = {in_group, "cn=vhost-${vhost},ou=groups,dc=test"}
auth_ldap.queries.resource_access = {for, [{permission, read, {in_group_nested, "cn=read,ou=groups,dc=test"}}, ` +
	`{permission, write, {'or', [{in_group, "cn=missing,dc=test"}, {in_group, "cn=write,ou=groups,dc=test", "member"}]}}, ` +
	`{permission, configure, {'and', [{exists, "${user_dn}"}, {in_group, "cn=${permission},ou=groups,dc=test"}]}}]}
auth_ldap.queries.topic_access = {'and', [{match, "${routing_key}", "^[bk]$"}, {'not', {equals, {attribute, "${user_dn}", "ou"}, "topics"}}]}
auth_ldap.queries.tags = [{policymaker, {match, {attribute, "${user_dn}", "ou"}, "^staff$"}}, {administrator, {'not', {in_group, "cn=missing,dc=test"}}}]
`

func directoryKeys(port string, files link.TLSFiles) string {
	return "auth_backends.1 = internal\nauth_backends.2 = ldap\nauth_ldap.servers.1 = 127.0.0.1\nauth_ldap.port = " + port +
		"\nauth_ldap.use_starttls = true\nauth_ldap.ssl_options.cacertfile = " + files.CA +
		"\nauth_ldap.dn_lookup_attribute = uid\nauth_ldap.dn_lookup_base = ou=people,dc=test\nauth_ldap.group_lookup_base = ou=groups,dc=test" +
		directoryQueries
}

// Users are looked up before the bind, and their groups decide the whole matrix of rights.
func TestOpenLDAPLookupAndGroups(t *testing.T) {
	t.Parallel()
	files := newAuthority(t, "directory").issue("slapd")
	port, stop := startSlapd(t, files)
	namesakes := map[string]string{}
	for _, lacks := range rightsLacking {
		namesakes["ldap-"+lacks] = oppositeRights(lacks)
	}
	c := startRightsCluster(t, directoryKeys(port, files)+
		"auth_ldap.dn_lookup_bind.user_dn = cn=broker,dc=test\nauth_ldap.dn_lookup_bind.password = of the broker\n", namesakes)
	for _, lacks := range rightsLacking {
		t.Run(lacks, func(t *testing.T) { c.checkMatrix(t, rightsLogin{"ldap-" + lacks, "directory", lacks}) })
	}
	c.expect(t, rightsLogin{name: "ldap-read", password: "directory"}, "GET", "whoami", "", http.StatusOK, `"tags":["policymaker"]`)
	for _, l := range []rightsLogin{
		{name: "ldap-read", password: "wrong"}, {name: "ldap-read"}, {name: "outsider", password: "directory"}, {name: "ldap-rea*", password: "directory"},
	} {
		if conn, err := c.dial(l); err == nil {
			conn.Close()
			t.Errorf("%s logs in with the password %q", l.name, l.password)
		}
	}
	stop()
	c.expect(t, rightsLogin{name: "LDAP-READ", password: "directory"}, "GET", "whoami", "", http.StatusUnauthorized, "Login failed")
	c.expect(t, rightsAdministrator, "GET", "whoami", "", http.StatusOK, "guest")
	if log := c.Log(1); strings.Contains(log, "of the broker") || !strings.Contains(log, "LDAP server 127.0.0.1") {
		t.Errorf("the log has a password, or not why the login failed:\n%s", log)
	}
}

// A user binds by a pattern and is looked up afterwards; a certificate's user is looked up, and gets the rights of the groups.
func TestOpenLDAPBindPatternAndCertificates(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t, "directory")
	files := ca.issue("slapd")
	port, _ := startSlapd(t, files)
	address := harness.FreeAddress(t)
	c := rightsCluster{Cluster: cluster.StartConfigured(t, 1, directoryKeys(port, files)+certificateLoginKeys(address, files)+
		"auth_ldap.user_bind_pattern = cn=Person ${ad_user},ou=people,dc=test\nauth_ldap.user_dn_pattern = ${ad_domain}-${ad_user}\n"+
		"auth_ldap.other_bind.user_dn = cn=broker,dc=test\nauth_ldap.other_bind.password = of the broker\n")}
	c.Ctl(1, "add_vhost", "v")
	for lacks, want := range map[string]bool{"nothing": true, "vhost": false} {
		name := `ldap\` + lacks
		own := ca.issue(name)
		pair, err := tls.LoadX509KeyPair(own.Cert, own.Key)
		if err != nil {
			t.Fatal(err)
		}
		for way, dial := range map[string]func() (*amqp.Connection, error){
			"password":    func() (*amqp.Connection, error) { return c.dial(rightsLogin{name: name, password: "directory"}) },
			"certificate": func() (*amqp.Connection, error) { return dialWithCertificate(address, "v", &amqp.ExternalAuth{}, pair) },
		} {
			conn, err := dial()
			if (err == nil) != want {
				t.Errorf("%s by %s: got %v, want admitted = %v", name, way, err, want)
			}
			if err == nil {
				conn.Close()
			}
		}
	}
}

func TestOpenLDAPThatAnswersAndLetsNobodyIn(t *testing.T) {
	t.Parallel()
	files := newAuthority(t, "directory").issue("slapd")
	port, _ := startSlapd(t, files)
	for name, keys := range map[string]string{
		"without TLS": "auth_ldap.user_dn_pattern = cn=${username},dc=test\n",
		"missing base": "auth_ldap.use_starttls = true\nauth_ldap.ssl_options.cacertfile = " + files.CA +
			"\nauth_ldap.dn_lookup_attribute = uid\nauth_ldap.dn_lookup_base = ou=missing,dc=test\n" +
			"auth_ldap.dn_lookup_bind.user_dn = cn=broker,dc=test\nauth_ldap.dn_lookup_bind.password = of the broker\n",
	} {
		t.Run(name, func(t *testing.T) {
			h := cluster.PrepareHosts(t, 1)
			h.SetConfig(1, "auth_backends.1 = ldap\nauth_ldap.servers.1 = 127.0.0.1\nauth_ldap.port = "+port+"\n"+keys+
				"auth_ldap.queries.vhost_access = {constant, true}\n")
			h.Launch(1)
			cluster.Eventually(t, harness.Hang, "the node is up", func() bool { return h.Command(1, "rabbitmqctl await_startup").Run() == nil })
			harness.HTTPAPI(t, h.Cluster, 1, "GET", "whoami", "")
			cluster.Eventually(t, harness.Hang, "is-in-service warns", func() bool {
				status, text := harness.HTTPAPI(t, h.Cluster, 1, "GET", "health/checks/is-in-service", "")
				return status == http.StatusOK && strings.Contains(text, "cannot use its login service")
			})
		})
	}
}

// A connected publisher goes on while the directory is away. What it had not been granted is refused.
func TestPublisherOutlastsItsDirectory(t *testing.T) {
	t.Parallel()
	files := newAuthority(t, "directory").issue("slapd")
	port, stop := startSlapd(t, files)
	c := startRightsCluster(t, directoryKeys(port, files)+"auth_cache.cache_ttl = 0\n"+
		"auth_ldap.dn_lookup_bind.user_dn = cn=broker,dc=test\nauth_ldap.dn_lookup_bind.password = of the broker\n",
		map[string]string{"local": "read"})
	conn, err := c.dial(rightsLogin{name: "ldap-read", password: "directory"})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil || ch.Confirm(false) != nil {
		t.Fatal("no channel with confirms: ", err)
	}
	confirms := func(exchange string) bool {
		confirm, err := ch.PublishWithDeferredConfirm(exchange, "q", false, false, amqp.Publishing{})
		return err == nil && confirm.Wait()
	}
	before := confirms("")
	stop()
	if during, other := confirms(""), confirms("amq.direct"); !before || !during || other {
		t.Errorf("confirmed before the outage: %v; during it: %v; at another exchange: %v", before, during, other)
	}
}
