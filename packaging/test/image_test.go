package test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const docker = `#!/bin/sh
[ "$1" = compose ] || exec podman "$@"
shift
exec podman-compose "$@"
`

// containers returns a function that runs a script with "docker" in dist, on the machine of the clients, and a directory for the test.
// Podman stands in for Docker; the settings make it work on a machine that is a container itself.
func (n network) containers() (sh func(script string) string, dir string) {
	n.t.Helper()
	dir, err := os.MkdirTemp("", "warren-image-")
	if err != nil {
		n.t.Fatal(err)
	}
	for name, text := range map[string]string{
		"containers.conf": "[containers]\ndefault_ulimits = [\"nofile=10000:10000\", \"nproc=10000:10000\"]\n[network]\nnetwork_config_dir = \"" + dir + "/networks\"\n" +
			"[engine]\nruntime = \"runc\"\ntmp_dir = \"" + dir + "/tmp\"\n",
		"storage.conf": "[storage]\ndriver = \"overlay\"\ngraphroot = \"" + dir + "/graph\"\nrunroot = \"" + dir + "/run\"\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			n.t.Fatal(err)
		}
	}
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "bin"), 0o700), os.WriteFile(filepath.Join(dir, "bin", "docker"), []byte(docker), 0o700)); err != nil {
		n.t.Fatal(err)
	}
	// Podman's bridge has the hardware address of one of its containers, and changes it when that stops. The others learn the new one
	// only from a question that names the bridge's own IP address.
	n.inside("sh", "-c", "echo 2 > /proc/sys/net/ipv4/conf/all/arp_announce")
	sh = func(script string) string {
		n.t.Helper()
		return n.inside("env", "PATH="+dir+"/bin:"+os.Getenv("PATH"), "CONTAINERS_CONF="+dir+"/containers.conf",
			"CONTAINERS_STORAGE_CONF="+dir+"/storage.conf", "sh", "-ec", "cd "+dist+"; "+script)
	}
	n.t.Cleanup(func() {
		sh("docker system reset --force 2>&1")
		if err := os.RemoveAll(dir); err != nil {
			n.t.Error(err)
		}
	})
	return sh, dir
}

// The image runs as docs/install.md says, lets its user in from outside, and keeps messages when the container is replaced.
func TestImage(t *testing.T) {
	images, err := filepath.Glob(dist + "/*-image-linux-amd64.tar")
	if err != nil || len(images) != 1 {
		t.Fatalf("images %q, %v", images, err)
	}
	if info, err := os.Stat(images[0]); err != nil || info.Size() > 30_000_000 {
		t.Errorf("the image has more than 30 MB: %v, %v", info.Size(), err)
	}
	n := newNetwork(t)
	sh, dir := n.containers()
	h := &host{t: t, address: "10.99.0.254"} // where the ports are published
	start := block(t, "Docker and Podman", 0)
	sh(start)
	n.client(h, "declare", "orders")
	n.client(h, "publish", "orders", "kept")
	sh("docker exec warren rabbitmq-diagnostics -q check_running; docker exec warren rabbitmq-diagnostics -q check_port_connectivity")
	if out := sh("docker exec warren rabbitmqctl -q list_users; docker inspect warren --format '{{.Config.User}}'"); !strings.Contains(out, "app\t[administrator]\n999:999") {
		t.Errorf("users:\n%s", out)
	}
	sh("docker cp warren:/etc/ssl/certs/ca-certificates.crt " + dir + "; openssl x509 -noout -in " + dir + "/ca-certificates.crt")
	if out := sh("docker stop --time 90 warren; docker inspect warren --format 'exit {{.State.ExitCode}}'; docker logs warren 2>/dev/null"); !strings.Contains(out, "exit 0\n") ||
		!strings.Contains(out, "serving AMQP clients") {
		t.Errorf("after the stop:\n%s", out)
	}

	// RabbitMQ's way to give a configuration, with variables in it.
	conf := filepath.Join(dir, "rabbitmq.conf")
	if err := os.WriteFile(conf, []byte("heartbeat = 7\ncluster_name = $(NAME)\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	sh("docker rm warren")
	sh(strings.Replace(start, "docker run ", "docker run --env NAME=x --volume "+conf+":/etc/rabbitmq/rabbitmq.conf:ro ", 1))
	if out := sh("docker exec warren rabbitmqctl environment"); !strings.Contains(out, "heartbeat = 7") {
		t.Errorf("the configuration is not read:\n%s", out)
	}
	if got := n.client(h, "get", "orders"); got != "kept\n" {
		t.Errorf("a new container on the same volume has %q", got)
	}
}
