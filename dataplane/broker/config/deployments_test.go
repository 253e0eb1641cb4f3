package config

import (
	"crypto/tls"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// deployments say what the files NAME.conf in testdata mean, and which of their keys get a warning.
var deployments = []struct {
	name   string
	warned []string
	want   func(c *Config)
}{
	{"cluster", nil, func(c *Config) {
		c.Listeners = []Listener{{Host: "10.0.0.11", Port: 5672}}
		c.ClusterName = "region-one"
		c.Peers = peersAt("control1", "control2", "control3")
		c.QueueMasterLocator = "min-masters"
		c.SyncBatchSize, c.SyncMaxThroughput = 256, 50_000_000
		c.MemoryLimit, c.DiskFree = Limit{Relative: 0.6}, Limit{Relative: 1.5}
		c.Management.TCP = Listener{Host: "10.0.0.11", Port: 15673}
		c.Prometheus.TCP = Listener{Host: "10.0.0.11", Port: 15692}
		c.Definitions = "definitions.json"
	}},
	{"container", nil, func(c *Config) {
		c.LoopbackUsers = nil
		c.DefaultUser, c.DefaultPassword, c.DefaultVHost = "shop", "p4ss=w0rd!", "shop"
		c.DefaultUserTags = []string{"management"}
		c.DefaultPermissions = Permissions{`^shop\.`, "^shop", "^shop"}
		c.Definitions = "definitions.json"
		c.LogLevel, c.Log.ConsoleJSON = slog.LevelWarn, true
	}},
	{"kubernetes", []string{
		"cluster_formation.k8s.host", "cluster_formation.k8s.address_type", "cluster_formation.node_cleanup.only_log_warning",
		"cluster_partition_handling",
	}, func(c *Config) {
		c.Peers = peersAt("mq-0.nodes", "mq-1.nodes", "mq-2.nodes")
		c.QueueMasterLocator = "min-masters"
		c.MemoryLimit, c.DiskFree = Limit{Absolute: 1536 << 20}, Limit{Absolute: 2e9}
		c.Prometheus.TCP.Port, c.Prometheus.Path, c.Prometheus.PerObject = 9419, "/stats", true
	}},
	{"tuned", []string{"num_acceptors.tcp"}, func(c *Config) {
		c.ProxyProtocol = true
		c.Heartbeat, c.FrameMax, c.ChannelMax = 20*time.Second, 65536, 16
		c.ConnectionMax, c.MaxMessageSize = 50000, 1<<20
		c.HandshakeTimeout, c.ConsumerTimeout = 20*time.Second, 2*time.Hour
		c.Product = Product{"Bus", "v7"}
		c.TCP = TCP{NoDelay: true, SendBuffer: 32768, ReceiveBuffer: 16384, Linger: true, LingerTime: 2 * time.Second, Backlog: 4096}
		c.Log = Log{Dir: ".", File: "bus.log", FileJSON: true, MaxSize: 10 << 20, MaxFiles: 5, Syslog: defaultSyslog()}
		c.LogLevel = slog.LevelError
	}},
	{"tls", nil, func(c *Config) {
		c.Listeners, c.SSLListeners = nil, []Listener{{Port: 5671}}
		c.ClientTLS = ClientTLS{
			TLS: TLS{"ca.pem", "cert.pem", "key.pem"}, Password: "sesame", VerifyPeer: true, FailIfNoPeerCert: true, Depth: 2,
			MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS12, Ciphers: []uint16{tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384},
		}
		c.TLSHandshakeTimeout = 8 * time.Second
		c.AuthMechanisms = []string{"EXTERNAL"}
		c.CertLogin = CertLogin{LoginAlternativeName, SANEmail, 1}
		c.Prometheus.TCP, c.Prometheus.SSL = Listener{}, Listener{Port: 15691}
		c.Prometheus.TLS.TLS = TLS{"", "cert.pem", "key.pem"}
	}},
	{"management", nil, func(c *Config) {
		m := &c.Management
		m.TCP, m.SSL, m.Path = Listener{}, Listener{Port: 15671}, "/mq"
		m.TLS.TLS = TLS{"ca.pem", "cert.pem", "key.pem"}
		m.TLS.VerifyPeer, m.TLS.FailIfNoPeerCert, m.TLS.MinVersion = true, true, tls.VersionTLS13
		m.Origins, m.OriginMaxAge = []string{"https://ops.example.com"}, time.Minute
		m.Headers["Content-Security-Policy"] = "default-src https:"
		m.Headers["Strict-Transport-Security"] = "max-age=31536000; includeSubDomains"
		m.SessionTimeout = 15 * time.Minute
	}},
	{"ldap", []string{"auth_ldap.log"}, func(c *Config) {
		c.Auth.Backends = []AuthBackend{{BackendLDAP, BackendInternal}, {BackendInternal, BackendInternal}}
		l := &c.Auth.LDAP
		l.Servers, l.Port, l.SSL, l.TLS.CACertFile, l.CAFile = []string{"dc1.example.com"}, 636, true, "ca.pem", "ca.pem"
		l.DNPattern, l.Timeout = "uid=${username},ou=people,dc=example,dc=com", 2*time.Second
	}},
	{"http", nil, func(c *Config) {
		c.Auth.Backends, c.Auth.CacheTTL = []AuthBackend{{BackendHTTP, BackendHTTP}}, time.Minute
		h := &c.Auth.HTTP
		h.UserPath, h.VHostPath, h.ResourcePath, h.TopicPath = "https://auth/user", "https://auth/vhost", "https://auth/resource", "https://auth/topic"
		h.Post = true
	}},
	{"oauth2", []string{"auth_oauth2.https.peer_verification", "auth_oauth2.issuer"}, func(c *Config) {
		o := &c.Auth.OAuth2
		c.Auth.Backends = []AuthBackend{{BackendOAuth2, BackendOAuth2}}
		o.ResourceServer, o.ScopePrefix, o.AdditionalScopes = "mq", "mq.", "roles"
		o.JWKS, o.TLS.CACertFile, o.CAFile = "https://id.example.com/keys", "ca.pem", "ca.pem"
		o.DefaultKey, o.Algorithms = "k1", []string{"ES256"}
		c.Management.TokensOnly = true
	}},
}

func peersAt(hosts ...string) (peers []Peer) {
	for _, host := range hosts {
		peers = append(peers, Peer{"rabbit@" + host, host + ":25672"})
	}
	return peers
}

func testdata(t *testing.T, name string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// readFiles reads files named a, b, c, … for a pod of a StatefulSet.
func readFiles(contents ...string) (*Config, []Warning, error) {
	from := Sources{Node: "rabbit@mq-1.nodes"}
	for i, content := range contents {
		from.Files = append(from.Files, File{string(rune('a' + i)), []byte(content)})
	}
	return Read(from)
}

// means checks that the files change the defaults as change does, in whatever order they list the peers. It returns the keys that got a
// warning.
func means(t *testing.T, change func(*Config), contents ...string) (warned []string) {
	t.Helper()
	got, warnings, err := readFiles(contents...)
	if err != nil {
		t.Fatal(err)
	}
	slices.SortFunc(got.Peers, func(a, b Peer) int { return strings.Compare(a.Node, b.Node) })
	want := Default()
	change(want)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %v\nwant %v", changed(got), changed(want))
	}
	for _, w := range warnings {
		warned = append(warned, strings.Fields(w.Text)[0])
	}
	return warned
}

// as is the change that lines of rabbitmq.conf make.
func as(t *testing.T, lines ...string) func(*Config) {
	return func(c *Config) { *c = *mustParse(t, lines...) }
}

func TestDeployments(t *testing.T) {
	for _, d := range deployments {
		t.Run(d.name, func(t *testing.T) {
			if warned := means(t, d.want, testdata(t, d.name+".conf")); !slices.Equal(warned, d.warned) {
				t.Errorf("warnings of %q, want %q", warned, d.warned)
			}
		})
	}
}

// NAME.config is what RabbitMQ 3.10.8 itself made of NAME.conf (testdata/translate.escript), so both mean the same, alone and together.
func TestDeploymentsAsTerms(t *testing.T) {
	for _, d := range deployments {
		t.Run(d.name, func(t *testing.T) {
			terms := testdata(t, d.name+".config")
			if warned := means(t, d.want, terms); len(warned) != len(d.warned) {
				t.Errorf("warnings of %q, want the counterparts of %q", warned, d.warned)
			}
			means(t, d.want, testdata(t, d.name+".conf"), terms)
		})
	}
}

// Templates write their keys in any order, and editors leave their marks.
func TestLayoutDoesNotMatter(t *testing.T) {
	for _, d := range deployments {
		t.Run(d.name, func(t *testing.T) {
			conf := testdata(t, d.name+".conf")
			lines := strings.Split(conf, "\n")
			slices.Reverse(lines)
			means(t, d.want, strings.Join(lines, "\n"))
			means(t, d.want, strings.NewReplacer(" = ", "\t=", "\n", " # it's = so\r\n  ").Replace(conf))
			means(t, d.want, "\ufeff"+strings.ReplaceAll(testdata(t, d.name+".config"), "\n", " % \"it's\" ]}.\r\n"))
		})
	}
}

// No key in the schemas of RabbitMQ 3.10.8 and its plugins is taken for a misspelling.
func TestEveryKeyOfRabbitMQIsKnown(t *testing.T) {
	p, names := &parser{table: keys()}, strings.Fields(testdata(t, "keys-3.10.txt"))
	if len(names) < 800 {
		t.Fatalf("only %d keys", len(names))
	}
	for _, name := range names {
		if !p.isKnownKey(name) {
			t.Errorf("%s is unknown", name)
		}
	}
}

func TestKeysOfRabbitMQ4(t *testing.T) {
	for name := range strings.FieldsSeq(testdata(t, "keys-new-in-4.2.txt")) {
		if _, _, err := readFiles(name + " = 1"); err != nil && strings.Contains(err.Error(), "unknown key") {
			t.Error(err)
		}
	}
	warned := means(t, func(c *Config) { c.AMQP10.SessionMax = 4 }, "session_max_per_connection = 4\nqueue_types.stream.enabled = true",
		"[{rabbit, [{cluster_exchange_limit, 5}]}].")
	if len(warned) != 2 {
		t.Errorf("warnings of %q, want two", warned)
	}
	if _, _, err := readFiles("http_dispatch.auth_backends.1 = ldap"); err == nil {
		t.Error("a restriction of logins is dropped")
	}
}

// Values that switch a limit off in RabbitMQ do not keep a node from starting.
func TestLimitsStayOn(t *testing.T) {
	for line, want := range map[string]func(*Config){
		"handshake_timeout = infinity": func(c *Config) { c.HandshakeTimeout = day },
		"auth_ldap.timeout = infinity": func(c *Config) { c.Auth.LDAP.Timeout = time.Minute },
		"log.file.rotation.size = 0":   func(c *Config) { c.Log.MaxSize = 100 << 20 },
		"log.file.rotation.count = 0":  func(c *Config) { c.Log.MaxFiles = 1 },
	} {
		if warned := means(t, want, line); !slices.Equal(warned, strings.Fields(line)[:1]) {
			t.Errorf("%s: warnings of %q", line, warned)
		}
	}
}

// Where a row of the documentation ends with one valid value for each of its keys, these are the defaults.
func TestDocumentedDefaults(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	defaults, checked := Default().Settings(), 0
	for row := range strings.SplitSeq(strings.ReplaceAll(string(page), "`", ""), "\n") {
		row, ok := strings.CutSuffix(row, ") |")
		if !ok {
			continue
		}
		names := strings.Split(strings.TrimSpace(strings.Split(row, "|")[1]), ", ")
		values := strings.Split(row[strings.LastIndex(row, "(")+1:], ", ")
		for i, name := range names {
			if len(names) != len(values) || !slices.ContainsFunc(defaults, func(s Setting) bool { return s.Key == name }) {
				continue
			}
			c, _, err := readFiles(name + " = " + values[i])
			if err != nil { // prose
				continue
			}
			checked++
			if !reflect.DeepEqual(c, Default()) {
				t.Errorf("the default of %s is not %s", name, values[i])
			}
		}
	}
	if checked < 35 {
		t.Errorf("found only %d defaults", checked)
	}
}

func TestObfuscationHasNoEffect(t *testing.T) {
	for _, line := range []string{"enabled = true", "cipher = aes_256_cbc", "hash = sha512", "iterations = 1000"} {
		if _, warned, err := readFiles("credentials_obfuscation." + line); err != nil || len(warned) != 1 {
			t.Errorf("%s: warnings %v, error %v", line, warned, err)
		}
	}
}
