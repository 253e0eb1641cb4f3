package test

import (
	"strings"
	"testing"
	"time"
)

// client runs the small AMQP client on the machine of the clients, as a user that docs/install.md adds.
func (n network) client(h *host, args ...string) string {
	n.t.Helper()
	return n.inside(append(append([]string{binary(n.t), "client"}, args...), "--uri", "amqp://app:a%20long%20password@"+h.address+":5672/")...)
}

func (h *host) wants(script, part string) {
	h.t.Helper()
	if out := h.run(script); !strings.Contains(out, part) {
		h.t.Errorf("on %s: %s: %q is not in\n%s", h.name, script, part, out)
	}
}

// upgrade installs the same package with a higher number.
func (h *host) upgrade() {
	h.t.Helper()
	h.run("cd /tmp; dpkg-deb -R /dist/warren_*_amd64.deb new; sed -i 's/^Version:.*/Version: 99.0-1/' new/DEBIAN/control; " +
		"dpkg-deb -Znone -b new warren_99.0-1_amd64.deb")
	h.restartsBy("cd /tmp; " + block(h.t, "Upgrading", 0))
}

func (h *host) restartsBy(script string) {
	h.t.Helper()
	const pid = "systemctl show warren --property MainPID --value"
	before := h.run(pid)
	h.run(script)
	if h.run(pid) == before {
		h.t.Errorf("on %s: the service was not restarted by %s", h.name, script)
	}
}

// A Debian host, from the installation to the purge.
func TestDebian(t *testing.T) {
	n := newNetwork(t)
	h := n.boot(1)[0]
	h.run("cd /dist; " + block(t, "Debian and Ubuntu", 0))
	h.run(block(t, "A user", 0))
	n.client(h, "declare", "orders")
	n.client(h, "publish", "orders", "kept")

	h.wants("systemctl show warren --property Type,ActiveState,NRestarts,StatusText", "StatusText=serving clients")
	h.wants("stat --format '%a %U' /etc/warren/cookie /var/lib/warren /run/warren", "400 warren\n750 warren\n755 warren\n")
	h.wants("sudo -u warren rabbitmqctl -q list_queues name messages", "orders\t1")
	h.wants("rabbitmq-server --help && /usr/lib/rabbitmq/bin/rabbitmq-server --help", "--temporary")
	h.wants("man -w warren 2>/dev/null || ls /usr/share/man/man8", "warren.8.gz")
	h.run("kill -9 $(systemctl show warren --property MainPID --value)")
	h.eventually(time.Minute, "systemd starts a killed node again", func() bool {
		out, _ := h.try("systemctl show warren --property NRestarts,ActiveState")
		return strings.Contains(out, "NRestarts=1") && strings.Contains(out, "ActiveState=active")
	})

	// A node with another name is found, too. Its data are its own.
	h.run("systemctl stop warren; mv /var/lib/warren/data /tmp; echo '10.99.0.1 host1.example' >> /etc/hosts; " +
		"echo RABBITMQ_NODENAME=rabbit@host1.example > /etc/default/warren; systemctl start warren")
	h.wants("rabbitmqctl status", "Status of node rabbit@host1.example")
	h.run("systemctl stop warren; rm -r /etc/default/warren /var/lib/warren/data; mv /tmp/data /var/lib/warren; systemctl start warren")

	// The service may write to a linked data directory, and to RabbitMQ's directory of logs.
	h.run("systemctl stop warren; mv /var/lib/warren/data /srv; ln -s /srv/data /var/lib/warren; install -d -o warren /var/log/rabbitmq; " +
		"echo 'log.file = /var/log/rabbitmq/node.log' > /etc/warren/warren.conf; systemctl start warren")
	h.wants("rabbitmqctl await_startup; rabbitmqctl -q list_queues name messages", "orders\t1")
	h.wants("cat /var/log/rabbitmq/node.log", "node is starting")
	h.run("systemctl stop warren; rm /var/lib/warren/data /etc/warren/warren.conf; mv /srv/data /var/lib/warren; systemctl start warren")

	h.upgrade()
	if got := n.client(h, "get", "orders"); got != "kept\n" {
		t.Errorf("after the upgrade the queue has %q", got)
	}

	n.client(h, "publish", "orders", "kept again")
	h.run("apt-get remove -y warren")
	h.wants("ls /var/lib/warren/data /etc/warren; systemctl is-active warren || :", "\ninactive\n")
	h.run("cd /dist; " + block(t, "Debian and Ubuntu", 0))
	if got := n.client(h, "get", "orders"); got != "kept again\n" {
		t.Errorf("after a removal and a new installation the queue has %q", got)
	}
	h.logsAndSettings()
	h.run("apt-get purge -y warren")
	if left := h.run("for f in /var/lib/warren /var/lib/warren-volumes /var/log/warren /etc/warren /usr/bin/warren; do [ ! -e $f ] || echo $f; done; getent passwd warren || :"); left != "" {
		t.Errorf("the purge left %s", left)
	}
}

// logsAndSettings: RabbitMQ's files are read, and the log reaches the journal and a file, in spite of the unit's restrictions.
func (h *host) logsAndSettings() {
	h.t.Helper()
	h.run(`mkdir -p /etc/rabbitmq/conf.d; cd /etc/rabbitmq
echo 'log.file = warren.log' > rabbitmq.conf
echo 'log.file.formatter = json' > conf.d/json.conf
echo '[{rabbit, [{heartbeat, 7}]}].' > advanced.config
systemctl restart warren; rabbitmqctl await_startup; rabbitmqctl rotate_logs; rabbitmqctl add_vhost audited`)
	h.wants("rabbitmqctl environment", "heartbeat = 7")
	h.wants("ls /var/log/warren | wc -l", "2\n")
	h.wants("grep audited /var/log/warren/warren.log", `{"time":`)
	h.wants("journalctl --sync; journalctl --unit warren", "serving AMQP clients")
}

// Three hosts become a cluster, which survives the loss of one.
func TestClusterOfThree(t *testing.T) {
	n := newNetwork(t)
	hosts := n.boot(3)
	for _, h := range hosts {
		h.run(block(t, "A cluster", 0), "COOKIE=the cookie of this test")
		h.run("cd /dist; apt-get install -y ./warren_*_amd64.deb")
	}
	hosts[0].run(block(t, "A cluster", 1))
	hosts[0].run(block(t, "A user", 0))
	n.client(hosts[0], "declare", "orders")
	n.client(hosts[1], "publish", "orders", "kept")
	hosts[0].run("rabbitmq-upgrade await_online_synchronized_mirror; systemctl stop warren")
	if got := n.client(hosts[2], "get", "orders"); got != "kept\n" {
		t.Errorf("the third host's queue has %q", got)
	}
	hosts[0].run("systemctl start warren; rabbitmqctl await_startup; rabbitmqctl await_online_nodes 3")

	n.client(hosts[1], "publish", "orders", "upgraded")
	for _, h := range hosts {
		h.upgrade()
	}
	if got := n.client(hosts[0], "get", "orders"); got != "upgraded\n" {
		t.Errorf("after the upgrade of all hosts the queue has %q", got)
	}
}

// The other package, with Red Hat's tools. The system is Debian; a package without files stands for what Red Hat has from the beginning.
func TestRedHat(t *testing.T) {
	n := newNetwork(t)
	h := n.boot(1)[0]
	h.run("mkdir -p /tmp/base && cd /tmp/base && cat > base.spec <<'END'\n" + `Name: base
Version: 1
Release: 1
Summary: What Red Hat has
License: none
BuildArch: noarch
Provides: shadow-utils coreutils systemd /bin/sh
%description
-
%files
END
rpmbuild -bb --define "_rpmdir /tmp/base" base.spec && rpm --install noarch/*.rpm`)
	h.run("cd /dist; " + block(t, "Red Hat and Fedora", 0))
	h.run(block(t, "A user", 0))
	n.client(h, "declare", "orders")
	n.client(h, "publish", "orders", "kept")
	h.restartsBy("rpm --reinstall /dist/warren-*.x86_64.rpm") // runs the scripts as an upgrade does
	if got := n.client(h, "get", "orders"); got != "kept\n" {
		t.Errorf("after the upgrade the queue has %q", got)
	}
	h.wants("cat /usr/share/doc/warren/THIRD-PARTY-NOTICES.txt", "Mozilla Public License")
	h.run("ls /usr/share/doc/warren/docs/operating/cluster.md /usr/share/warren/prometheus/warren.rules.yml")
	h.run("dnf remove -y warren")
	h.run("test ! -e /usr/share/doc/warren && test ! -e /usr/share/warren")
	h.wants("ls /var/lib/warren; systemctl is-active warren || :", "data\ninactive\n")
}

// The archive needs nothing of the system.
func TestArchive(t *testing.T) {
	n := newNetwork(t)
	h := n.boot(1)[0]
	h.run("mkdir /tmp/try; cd /tmp/try; cp /dist/*-linux-amd64.tar.gz .; " + block(t, "Any Linux, and macOS", 0) + "\nwarren/bin/rabbitmqctl stop")
}
