package test

import (
	"os"
	"strings"
	"testing"
)

// TestOperator runs the manual's manifest under RabbitMQ's Cluster Operator, which the command in OPERATOR installs.
func TestOperator(t *testing.T) {
	s := newStatefulSet(t, "mq-server")
	sh(t, `"${OPERATOR:?}"`)
	page, err := os.ReadFile("../../../docs/kubernetes.md")
	if err != nil {
		t.Fatal(err)
	}
	image := "warren:" + sh(t, "helm show chart"+chart+"| sed -n 's/^appVersion: //p'")
	t.Setenv("MANIFEST", strings.ReplaceAll(strings.Split(string(page), "```\n")[1], "REGISTRY/warren:VERSION", image))
	// The operator asks for a processor for each pod.
	sh(t, `printf '%s' "$MANIFEST" '  resources: {requests: {cpu: 100m, memory: 1Gi}, limits: {memory: 1Gi}}' | kubectl apply --filename -`)
	settles := func(pods int) {
		t.Helper()
		s.settles(t, pods)
		sh(t, "kubectl wait rabbitmqcluster/mq --for condition=ReconcileSuccess --timeout 5m")
	}
	change := func(spec string) {
		t.Helper()
		sh(t, `kubectl patch rabbitmqcluster/mq --type merge --patch '{"spec": `+spec+`}'`)
	}
	settles(3)
	l := newLedger(t, s, "mq", "mq-default-user")

	l.step(t, "restart", func() {
		sh(t, "kubectl rollout restart statefulset/mq-server")
		settles(3)
	})
	l.step(t, "a plugin, and a container's restart", func() {
		change(`{"rabbitmq": {"additionalPlugins": ["rabbitmq_stomp"]}}`)
		listens := s.in(2, "rabbitmq-diagnostics check_port_listener 61613")
		until(t, listens)
		settles(3)
		sh(t, s.in(2, "rabbitmq-plugins enable rabbitmq_mqtt"))
		_, _ = try(s.in(2, "rabbitmqctl stop")) // the command may end with its container
		sh(t, "kubectl wait pod/mq-server-2 --for 'jsonpath={.status.containerStatuses[0].restartCount}=1' --timeout 3m")
		until(t, listens+" && "+s.in(2, "rabbitmq-diagnostics check_port_listener 1883"))
		settles(3)
	})
	l.step(t, "configuration", func() {
		change(`{"rabbitmq": {"additionalConfig": "channel_max = 1234"}}`)
		until(t, s.in(0, "rabbitmqctl environment | grep 'channel_max.*1234'"))
		settles(3)
	})
	l.step(t, "three to five", func() {
		change(`{"replicas": 5}`)
		settles(5)
	})
	sh(t, "kubectl delete rabbitmqcluster/mq; kubectl wait pods --selector app.kubernetes.io/name=mq --for delete --timeout 150s")
}
