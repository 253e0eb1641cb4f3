package test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// background starts a script in a directory, on the machine of the clients. It is killed when the test ends.
func (n network) background(dir, script string) (wait func() error) {
	n.t.Helper()
	var log bytes.Buffer
	cmd := exec.CommandContext(n.t.Context(), "nsenter", "--net=/run/netns/"+n.name, "--", "sh", "-c", "exec "+script)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &log, &log
	if err := cmd.Start(); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() {
		_ = cmd.Wait() // it was killed, or waited for
		if n.t.Failed() {
			n.t.Logf("%s:\n%s", script, log.Bytes()[max(0, log.Len()-1000):])
		}
	})
	return cmd.Wait
}

// kubernetes starts an API server, which kubectl and Helm find on the machine of the clients. It has no controllers and no nodes.
func (n network) kubernetes() {
	n.t.Helper()
	dir := n.t.TempDir()
	n.t.Setenv("KUBECONFIG", filepath.Join(dir, "config"))
	n.t.Setenv("KUBECACHEDIR", filepath.Join(dir, "cache"))
	n.inside("sh", "-ec", "cd "+dir+`
openssl genrsa -out accounts.key 2048
echo test,admin,1,system:masters > tokens
kubectl config set-cluster test --server https://127.0.0.1:6443 --insecure-skip-tls-verify
kubectl config set-credentials test --token test
kubectl config set-context test --cluster test --user test
kubectl config use-context test`)
	n.background(dir, "etcd --data-dir etcd --unsafe-no-fsync")
	n.background(dir, "kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certificates --token-auth-file tokens "+
		"--advertise-address 10.99.0.254 --service-cluster-ip-range 10.96.0.0/24 --service-account-issuer https://test "+
		"--service-account-key-file accounts.key --service-account-signing-key-file accounts.key")
	n.inside("sh", "-c", until("kubectl get --raw /readyz && kubectl get namespace default"))
	n.inside("kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/warn=restricted")
}

// until is a script that repeats a command until it succeeds, for two minutes.
func until(command string) string {
	return "timeout 120 sh -c " + quote("until { "+command+"; } >/dev/null 2>&1; do sleep 0.2; done")
}

// Kubernetes takes what the chart renders, under its strictest rules for pods, and the plain manifests are the chart's.
func TestChart(t *testing.T) {
	const chart = "../helm/warren"
	do(t, "helm", "lint", "--strict", chart)
	n := newNetwork(t)
	n.kubernetes()
	for _, settings := range []string{
		"replicas=3",
		"stomp.enabled=true,webStomp.enabled=true,webStomp.allowOrigins={https://a.example},tls.secret=t",
		"tls.secret=t,tls.only=true,service.type=LoadBalancer",
		"mqtt.enabled=true,webMqtt.enabled=true,webMqtt.allowOrigins={https://a.example},tls.secret=t",
		"backup.enabled=true,backup.rehearse=true,backup.dropLostQueues=true,backup.maxRate=50MB,backup.storageClass=slow,nodeSelector.a=b",
		"backup.enabled=true,backup.keepFor=30d,backup.push.url=s3://b/w,backup.push.existingSecret=s,backup.push.encryptTo={age1a,age1b}," +
			"backup.push.endpoint=https://s3.example,backup.push.region=r",
		"backup.enabled=true,backup.push.url=s3://b/w,backup.push.useRole=true,backup.push.serviceAccount=backups",
		"tls.secret=t,tls.only=true,config=heartbeat = 5,auth.existingSecret=mine,image.pullSecrets[0].name=x,nodeSelector.a=b," +
			"tolerations[0].operator=Exists,service.annotations.a=b,podAnnotations.a=b,persistence.storageClass=fast",
	} {
		n.inside("sh", "-ec", quote("helm", "template", "warren", chart, "--set", settings)+
			" | kubectl create --dry-run=server --validate=strict --warnings-as-errors --filename -")
	}
	for _, script := range []string{block(t, "Kubernetes", 0), "helm uninstall warren", block(t, "Kubernetes", 1), "kubectl get statefulset warren"} {
		n.inside("sh", "-ec", "export REGISTRY=registry.example; cd "+dist+"; "+script)
	}
	if all := do(t, "helm", "template", "warren", chart, "--set", "serviceMonitor.enabled=true"); !strings.Contains(all, "\nkind: ServiceMonitor\n") {
		t.Errorf("there is no ServiceMonitor in\n%s", all)
	}
	written, err := os.ReadFile("../kubernetes/warren.yaml")
	if err != nil {
		t.Fatal(err)
	}
	// Versions of Helm differ in empty lines.
	if string(written) != do(t, "sh", "-c", "helm template warren "+chart+" --set auth.existingSecret=warren | sed '/^$/d'") {
		t.Error("packaging/kubernetes/warren.yaml is not what the chart renders; run make manifests")
	}
}

// OpenShift admits no pod that names its user or a group, and the sidecar of a service mesh would keep a job from ending.
func TestChartOnOpenShiftAndInAServiceMesh(t *testing.T) {
	const pods, jobs = 3, 2
	for settings, counts := range map[string]map[string]int{
		"replicas=3": {"runAsUser: 999": pods},
		"podSecurityContext.runAsUser=null,podSecurityContext.runAsGroup=null,podSecurityContext.fsGroup=null": {
			": 999": 0, "runAsNonRoot: true": pods,
		},
		"podSecurityContext=null,containerSecurityContext=null":   {"securityContext:": 0},
		"podAnnotations.all=yes,jobPodAnnotations.mesh=none":      {`all: "yes"`: pods, "mesh: none": jobs},
		"podAnnotations.inject=on,jobPodAnnotations.inject=false": {`inject: "on"`: pods - jobs, `inject: "false"`: jobs},
	} {
		rendered := do(t, "helm", "template", "warren", "../helm/warren", "--api-versions", "apps/v1/StatefulSet",
			"--set", "backup.enabled=true,"+settings)
		for text, want := range counts {
			if got := strings.Count(rendered, text); got != want {
				t.Errorf("with %s, %q stands %d times, want %d", settings, text, got, want)
			}
		}
	}
}

// helm upgrade --reuse-values renders the chart with the values of the older one.
func TestChartKeepsItsSecurityContextsWithOlderValues(t *testing.T) {
	render := func(settings string) string {
		return do(t, "helm", "template", "warren", "../helm/warren", "--api-versions", "apps/v1/StatefulSet", "--set", "backup.enabled=true,"+settings)
	}
	older := render("valuesVersion=null,podSecurityContext=null,containerSecurityContext=null,jobPodAnnotations=null")
	if older != render("replicas=3") {
		t.Errorf("with older values, the chart renders\n%s", older)
	}
}
