package test

import (
	"os"
	"strings"
	"testing"
)

// A compose file for Bitnami's image forms one cluster with the first node's user, and keeps a message when all containers are replaced.
func TestComposeOfBitnami(t *testing.T) {
	n := newNetwork(t)
	sh, dir := n.containers()
	if err := os.WriteFile(dir+"/compose.yaml", []byte(read(t, "testdata/bitnami.yaml")), 0o600); err != nil {
		t.Fatal(err)
	}
	in := "export IMAGE=" + loadImages(sh) + "; cd " + dir + "; "
	const up = `docker compose up --detach
		for node in stats queue-disc1 queue-ram1; do docker compose exec -T $node rabbitmqctl await_startup; done
		docker compose exec -T stats rabbitmqctl await_online_nodes 3
		`
	sh(in + up)
	out := sh(in + `docker compose exec -T queue-ram1 sh -c 'rabbitmqctl -s list_users; rabbitmqctl -s list_user_permissions app' 2>/dev/null`)
	if want := "app\t[administrator]\n/\t.*\t.*\t.*\nshop\t.*\t.*\t.*\n"; !strings.Contains(out, want) || strings.Contains(out, "user\t[") {
		t.Errorf("the users and permissions are\n%s", out)
	}
	h := &host{t: t, address: "10.99.0.254"}
	n.client(h, "declare", "orders")
	n.client(h, "publish", "orders", "kept")
	sh(in + "docker compose down; " + up)
	if got := n.inside(binary(t), "client", "get", "orders", "--uri", "amqp://app:a%20long%20password@"+h.address+":5673/"); got != "kept\n" {
		t.Errorf("the second node has %q", got)
	}
}
