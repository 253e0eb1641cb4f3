package test

import (
	"strings"
	"testing"
)

const newCookie = "12345678901234567890" // Helm must not take it for a number

// cookieStep is one of the two commands of docs/install.md.
func cookieStep(t *testing.T, step int) string {
	t.Helper()
	steps := []string{block(t, "Replacing the cookie in Kubernetes", 0), block(t, "Replacing the cookie in Kubernetes", 1)}
	return "NEW_COOKIE=" + newCookie + "; " + strings.TrimSpace(steps[step])
}

// Each step of a replacement changes the secret and restarts the pods, and a step that would cut pods off is refused.
func TestChartReplacesCookie(t *testing.T) {
	n := newNetwork(t)
	n.kubernetes()
	sh := func(script string) string { return n.inside("sh", "-ec", "cd "+dist+"; "+script) }
	refused := func(command, why string) {
		t.Helper()
		if out := sh(command + " 2>&1 || echo refused"); !strings.Contains(out, why) || !strings.HasSuffix(out, "refused\n") {
			t.Errorf("%s is not refused with %q:\n%s", command, why, out)
		}
	}
	key := func(name string) string {
		return sh("kubectl get secret/warren --output 'jsonpath={.data." + name + "}' | base64 -d")
	}
	has := func(cookie, next, generation string) {
		t.Helper()
		got := [...]string{key("cookie"), key("nextCookie"), sh("kubectl get statefulset/warren --output 'jsonpath={.metadata.generation}'")}
		if want := [...]string{cookie, next, generation}; got != want {
			t.Fatalf("the cookie, the next one and the pods' generation are %q, want %q", got, want)
		}
	}
	rollout := func(current string) {
		sh(`kubectl patch statefulset/warren --subresource status --type merge --patch '{"status": {"currentRevision": "` +
			current + `", "updateRevision": "new"}}'`)
	}
	const upgrade = "helm upgrade warren ./warren-*-chart.tgz --reuse-values"
	sh("helm install warren ./warren-*-chart.tgz --set auth.cookie=the-first-cookie") // no pod runs here that would generate one
	old := key("cookie")
	refused(cookieStep(t, 1), "set it as auth.nextCookie first")
	refused(upgrade+" --set auth.nextCookie=short", "at least 8 bytes")
	refused(upgrade+" --set auth.nextCookie=long-enough,auth.existingSecret=mine", "have no effect")
	has(old, "", "1")

	sh(cookieStep(t, 0))
	has(old, newCookie, "2")
	rollout("old")
	refused(cookieStep(t, 1), "wait for kubectl rollout status")
	rollout("new")
	sh(cookieStep(t, 1))
	has(newCookie, "", "3")
	sh(upgrade)
	has(newCookie, "", "3")
}
