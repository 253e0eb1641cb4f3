package test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestHabits runs each script of testdata/habits, which does with the images what people do with RabbitMQ's.
func TestHabits(t *testing.T) {
	scripts, err := filepath.Glob("testdata/habits/*.sh")
	if err != nil || len(scripts) == 0 {
		t.Fatalf("there are no scripts: %v", err)
	}
	// One script builds release 0.4.0, and the scripts' network has no way out.
	do(t, "sh", "-ec", `git -C ../.. archive c6012b35 go.mod go.sum | tar -x -C "$0"; go -C "$0" mod download`, t.TempDir())
	sh, dir := newNetwork(t).containers()
	image := loadImages(sh)
	for _, script := range scripts {
		name := strings.TrimSuffix(filepath.Base(script), ".sh")
		t.Run(name, func(t *testing.T) {
			text := read(t, "testdata/habits.sh") + read(t, script)
			out := sh(`export SOURCES="$PWD/.." IMAGE=` + image + "; mkdir " + dir + "/" + name + "; cd " + dir + "/" + name +
				"; sh -exc " + quote(text) + " 2>&1 && echo passed || docker logs mq 2>&1 || true")
			if !strings.HasSuffix(out, "\npassed\n") {
				t.Error(out)
			}
			sh("docker rm --all --force --time 0; docker volume prune --force")
		})
	}
}

// loadImages returns the name of the first one.
func loadImages(sh func(string) string) string {
	sh("docker load --quiet --input warren-*-image-root-linux-amd64.tar")
	return strings.TrimSpace(sh("docker load --quiet --input warren-*-image-linux-amd64.tar 2>/dev/null | sed 's/.*image: //'"))
}

// The manual's cluster forms, keeps a message when all containers are replaced, and serves it without the first.
func TestCompose(t *testing.T) {
	n := newNetwork(t)
	sh, dir := n.containers()
	if err := os.WriteFile(dir+"/compose.yaml", []byte(blockOf(t, "containers.md", "Three nodes", 0)), 0o600); err != nil {
		t.Fatal(err)
	}
	in := "image=" + loadImages(sh) + "; cd " + dir + "; "
	sh(in + blockOf(t, "containers.md", "Three nodes", 1))
	h := &host{t: t, address: "10.99.0.254"}
	n.client(h, "declare", "orders")
	n.client(h, "publish", "orders", "kept")
	sh(in + `docker compose down; docker compose up --detach
		for node in mq1 mq2 mq3; do docker compose exec -T $node rabbitmqctl await_startup; done
		docker compose exec -T mq1 rabbitmq-upgrade await_online_synchronized_mirror; docker compose stop mq1`)
	if got := n.inside(binary(t), "client", "get", "orders", "--uri", "amqp://app:a%20long%20password@"+h.address+":5673/"); got != "kept\n" {
		t.Errorf("the second node has %q", got)
	}
}
