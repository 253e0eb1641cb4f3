package test

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// stepLimit is shorter than the hook's wait, so a pod that waits in vain fails the test.
const stepLimit = 8 * time.Minute

// try runs a script among the files of the release.
func try(script string) (string, error) {
	cmd := exec.Command("bash", "-eo", "pipefail", "-c", script)
	cmd.Dir = "../../../dist"
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func sh(t *testing.T, script string) string {
	t.Helper()
	out, err := try(script)
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

func eventually(t *testing.T, attempt func() error) {
	t.Helper()
	for end := time.Now().Add(stepLimit); ; time.Sleep(2 * time.Second) {
		err := attempt()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

// until repeats a script until it succeeds.
func until(t *testing.T, script string) {
	t.Helper()
	eventually(t, func() error {
		if out, err := try(script); err != nil {
			return fmt.Errorf("%s: %w\n%s", script, err, out)
		}
		return nil
	})
}

// statefulSet is the name of one that runs Warren.
type statefulSet string

// newStatefulSet loads the image, and has the pods described if the test fails.
func newStatefulSet(t *testing.T, name string) statefulSet {
	t.Helper()
	if os.Getenv("KUBECONFIG") != os.Getenv("CLUSTER")+"/kubeconfig" {
		t.Fatal("this test deletes volumes, so it runs only in a cluster of its own: make kubernetes-test")
	}
	sh(t, "ctr images import warren-*-image-linux-amd64.tar")
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := try("kubectl get events | tail -n 30; kubectl get pods --output name | xargs -n 1 kubectl logs --prefix --tail 20")
			t.Log(out)
		}
	})
	return statefulSet(name)
}

func (s statefulSet) pod(i int) string { return fmt.Sprintf("%s-%d", s, i) }

// in is a script that runs a command in a pod.
func (s statefulSet) in(i int, command string) string {
	return "kubectl exec --quiet " + s.pod(i) + " -- " + command
}

// settles waits until so many pods are up to date and ready, and their nodes are the only members.
func (s statefulSet) settles(t *testing.T, pods int) {
	t.Helper()
	until(t, fmt.Sprintf(`kubectl get statefulset/%s --output json | jq -e '.metadata.generation == .status.observedGeneration and
		([.status | .replicas, .updatedReplicas, .readyReplicas] | unique) == [%d]'`, s, pods))
	until(t, s.in(0, fmt.Sprintf(
		"rabbitmqctl cluster_status --formatter json | jq -e '[.disk_nodes, .running_nodes | length] == [%d, %[1]d]'", pods)))
}

// evict asks until the disruption budget allows it, as "kubectl drain" does, and returns when the pod has a successor.
func (s statefulSet) evict(t *testing.T, i int) {
	t.Helper()
	uid := "kubectl get pod/" + s.pod(i) + " --output 'jsonpath={.metadata.uid}'"
	old := sh(t, uid)
	until(t, fmt.Sprintf(`echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": %q}}' |
		kubectl create --raw /api/v1/namespaces/default/pods/%[1]s/eviction --filename -`, s.pod(i)))
	until(t, uid+" | grep -v "+old)
}

func secretKey(t *testing.T, secret, key string) string {
	t.Helper()
	return sh(t, "kubectl get secret/"+secret+" --output 'jsonpath={.data."+key+"}' | base64 -d")
}
