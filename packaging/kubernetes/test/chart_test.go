package test

import (
	"fmt"
	"strings"
	"testing"
)

const (
	chart = " ./warren-*-chart.tgz "
	small = " --set resources.requests.cpu=100m "
)

func upgrade(t *testing.T, s statefulSet, settings string) {
	t.Helper()
	sh(t, "helm upgrade "+string(s)+chart+"--reuse-values --timeout 10m --set '"+settings+"'")
}

// keepsSecret returns a check that the cookie and the password are still those of now.
func keepsSecret(t *testing.T, s statefulSet) (check func()) {
	read := func() string { return secretKey(t, string(s), "cookie") + " " + secretKey(t, string(s), "password") }
	before := read()
	return func() {
		t.Helper()
		if now := read(); now != before {
			t.Fatalf("the cookie and the password were %q, and are %q", before, now)
		}
	}
}

func podsEnd(t *testing.T, s statefulSet) {
	t.Helper()
	sh(t, "kubectl wait pods --selector app.kubernetes.io/instance="+string(s)+" --for delete --timeout 150s")
}

func TestChartFromLastRelease(t *testing.T) {
	s := newStatefulSet(t, "warren")
	sh(t, `cd "${OLD_DIST:?}"; ctr images import warren-*-image-linux-amd64.tar; helm install warren`+chart+small)
	s.settles(t, 3)
	sameSecret := keepsSecret(t, s)
	l := newLedger(t, s, "warren", "warren")
	step := func(name string, pods int, change func()) {
		t.Helper()
		l.step(t, name, func() {
			change()
			s.settles(t, pods)
			sameSecret()
		})
	}

	step("upgrade", 3, func() { upgrade(t, s, "replicas=3") })
	sh(t, s.in(0, "rabbitmqctl enable_feature_flag all"))
	step("TLS", 3, func() {
		sh(t, `cd "$CLUSTER"; openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=warren -keyout tls.key -out tls.crt
			kubectl create secret generic tls --from-file tls.key --from-file tls.crt --from-file ca.crt=tls.crt`)
		upgrade(t, s, "tls.secret=tls")
	})
	until(t, `curl --fail --silent --output /dev/null http://warren:15692/metrics`)
	until(t, `openssl s_client -verify_return_error -CAfile "$CLUSTER/tls.crt" -connect warren:5671 </dev/null`)
	step("evictions", 3, func() {
		for i := range 3 {
			s.evict(t, i)
		}
	})
	step("three to five", 5, func() { upgrade(t, s, "replicas=5") })
	step("five to three", 3, func() { upgrade(t, s, "replicas=3") })
	step("slow copying", 3, func() {
		upgrade(t, s, "synchronisationTimeout=2,config=mirroring_sync_max_throughput = 70kB")
	})
	step("new volumes", 3, func() { replaceVolumes(t, s) })
	step("rollback", 3, func() { sh(t, "helm rollback warren") })
	sh(t, "helm uninstall warren")
	podsEnd(t, s)
}

// replaceVolumes goes as fast as the disruption budget allows. Each copy outlasts the hook, so only readiness protects it.
func replaceVolumes(t *testing.T, s statefulSet) {
	for i := range 3 {
		claim := "persistentvolumeclaim/data-" + s.pod(i)
		volume := "kubectl get " + claim + " --output 'jsonpath={.spec.volumeName}'"
		old := sh(t, volume)
		sh(t, "kubectl delete --wait=false "+claim)
		s.evict(t, i)
		until(t, volume+" | grep -vx "+old)
	}
}

func TestChartRollsBackToOnePod(t *testing.T) {
	s := newStatefulSet(t, "warren-new")
	sh(t, "helm install warren-new"+chart+small+"--set replicas=1")
	s.settles(t, 1)
	sameSecret := keepsSecret(t, s)
	upgrade(t, s, "replicas=3")
	s.settles(t, 3)
	l := newLedger(t, s, "warren-new", "warren-new")

	sh(t, s.in(0, `rabbitmqctl set_policy two ^pair --priority 1 '{"ha-mode":"all","ha-sync-mode":"automatic","ha-min-in-sync":2}'`))
	if out, err := try("helm rollback warren-new 1"); err == nil {
		t.Fatalf("the rollback has left one node to a queue that needs two: %s", out)
	}
	sh(t, "kubectl logs job/warren-new-retire | grep ha-min-in-sync")
	s.settles(t, 3)
	sh(t, s.in(0, "rabbitmqctl clear_policy two"))
	l.step(t, "rollback to one pod", func() {
		sh(t, "helm rollback warren-new 1")
		s.settles(t, 1)
	})
	sameSecret()

	l.step(t, "a cookie of the user's", func() {
		for _, settings := range []string{"auth.nextCookie=another-cookie", "auth.cookie=another-cookie,auth.nextCookie="} {
			upgrade(t, s, settings)
			s.settles(t, 1)
		}
	})
	l.step(t, "rollback of a pod that cannot start", func() {
		upgrade(t, s, "config=heartbeat = nonsense")
		until(t, "kubectl logs "+s.pod(0)+" | grep nonsense")
		sh(t, "helm rollback warren-new")
		s.settles(t, 1)
	})
	sh(t, "helm uninstall warren-new")
	podsEnd(t, s)
}

// Argo CD and Kustomize render the chart without seeing the cluster.
func TestChartRendered(t *testing.T) {
	s := newStatefulSet(t, "warren-rendered")
	const render = "helm template warren-rendered" + chart + small
	sh(t, render+"| kubectl apply --filename -")
	s.settles(t, 3)
	sameSecret := keepsSecret(t, s)
	newLedger(t, s, "warren-rendered", "warren-rendered").step(t, "second rendering", func() {
		sh(t, render+"| kubectl apply --filename -")
		s.evict(t, 1)
		s.settles(t, 3)
	})
	sameSecret()
	sh(t, render+"| kubectl delete --filename -")
	podsEnd(t, s)
}

func TestChartTakesNumbersAsText(t *testing.T) {
	for _, given := range []string{"--set auth.%s=12345678", "--values <(echo 'auth: {%s: 12345678}')"} {
		for _, key := range []string{"username", "password", "cookie"} {
			out := sh(t, "helm template warren"+chart+"--show-only templates/secret.yaml "+fmt.Sprintf(given, key))
			if !strings.Contains(out, key+`: "MTIzNDU2Nzg="`) {
				t.Errorf("with %s, the secret is\n%s", fmt.Sprintf(given, key), out)
			}
		}
	}
}
