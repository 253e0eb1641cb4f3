package test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The parts of a pod that the kubelet acts on.
type podSpec struct {
	SecurityContext struct{ RunAsUser, RunAsGroup int }
	Containers      []struct {
		Command []string
		Env     []struct {
			Name, Value string
			ValueFrom   struct {
				FieldRef     struct{ FieldPath string }
				SecretKeyRef struct{ Name, Key string }
			}
		}
		StartupProbe, LivenessProbe probe
		ReadinessProbe              probe
		Lifecycle                   struct{ PreStop probe }
		VolumeMounts                []struct{ Name, MountPath, SubPath string }
	}
}

type probe struct{ Exec struct{ Command []string } }

// kubelet runs the pods of the chart as Kubernetes would: with their names, user, environment, volumes, probes and hooks.
type kubelet struct {
	t         *testing.T
	n         network
	sh        func(string) string
	spec      podSpec // of the StatefulSet
	image     string
	dir       string
	addresses map[int]string // by the number of the pod
	started   int
}

func quote(words ...string) string {
	var quoted []string
	for _, w := range words {
		quoted = append(quoted, "'"+strings.ReplaceAll(w, "'", `'\''`)+"'")
	}
	return strings.Join(quoted, " ")
}

// get reads an object from the API server.
func (k *kubelet) get(name string, object any) {
	k.t.Helper()
	if err := json.Unmarshal([]byte(k.sh("kubectl get --output json "+name)), object); err != nil {
		k.t.Fatalf("%s: %v", name, err)
	}
}

func (k *kubelet) template(name string) podSpec {
	k.t.Helper()
	var owner struct {
		Spec struct{ Template struct{ Spec podSpec } }
	}
	k.get(name, &owner)
	return owner.Spec.Template.Spec
}

func (k *kubelet) write(name, content string) {
	k.t.Helper()
	if err := os.WriteFile(filepath.Join(k.dir, name), []byte(content), 0o644); err != nil {
		k.t.Fatal(err)
	}
}

// start runs pods and waits until they are ready. Each has an address that none had before.
func (k *kubelet) start(pods ...int) {
	k.t.Helper()
	k.spec = k.template("statefulset/warren")
	var config struct{ Data map[string][]byte }
	k.get("secret/warren-config", &config)
	for name, content := range config.Data {
		k.write("config/"+name, string(content))
	}
	for _, i := range pods {
		k.started++
		k.addresses[i] = fmt.Sprintf("10.88.0.%d", 100+k.started)
	}
	names := "127.0.0.1 localhost\n"
	for i, address := range k.addresses {
		names += fmt.Sprintf("%s warren-%d.warren-nodes.default.svc.cluster.local warren-%[2]d\n", address, i)
	}
	k.write("hosts", names)
	for _, i := range pods {
		k.run(k.spec, fmt.Sprintf("warren-%d", i), "--detach", "--ip", k.addresses[i])
	}
	for _, i := range pods {
		k.ready(i)
	}
}

func (k *kubelet) run(spec podSpec, name string, args ...string) {
	k.t.Helper()
	c := spec.Containers[0]
	args = append(args, "--name", name, "--hostname", name, "--read-only", "--cap-drop", "ALL", "--security-opt", "no-new-privileges",
		"--user", fmt.Sprintf("%d:%d", spec.SecurityContext.RunAsUser, spec.SecurityContext.RunAsGroup),
		"--dns", "none", "--no-hosts", "--volume", k.dir+"/hosts:/etc/hosts:ro")
	known := map[string]string{}
	for _, e := range c.Env {
		value := e.Value
		switch {
		case e.ValueFrom.FieldRef.FieldPath == "metadata.name":
			value = name
		case e.ValueFrom.FieldRef.FieldPath == "metadata.namespace":
			value = "default"
		case e.ValueFrom.SecretKeyRef.Key != "":
			var secret struct{ Data map[string][]byte }
			k.get("secret/"+e.ValueFrom.SecretKeyRef.Name, &secret)
			value = string(secret.Data[e.ValueFrom.SecretKeyRef.Key])
		}
		for n, v := range known {
			value = strings.ReplaceAll(value, "$("+n+")", v)
		}
		known[e.Name] = value
		args = append(args, "--env", e.Name+"="+value)
	}
	for _, m := range c.VolumeMounts {
		switch m.Name {
		case "data":
			args = append(args, "--volume", "data-"+name+":"+m.MountPath)
		case "config", "tls":
			args = append(args, "--volume", filepath.Join(k.dir, m.Name, m.SubPath)+":"+m.MountPath+":ro")
		case "tmp":
			args = append(args, "--tmpfs", m.MountPath)
		default:
			k.t.Fatalf("the test knows no volume %q", m.Name)
		}
	}
	k.sh("docker run " + quote(append(args, k.image)...) + " " + quote(c.Command...))
}

func (k *kubelet) exec(i int, command ...string) string {
	k.t.Helper()
	return k.sh(fmt.Sprintf("docker exec warren-%d %s", i, quote(command...)))
}

// ready waits for the probes of a pod.
func (k *kubelet) ready(i int) {
	k.t.Helper()
	c := k.spec.Containers[0]
	for _, p := range []probe{c.StartupProbe, c.ReadinessProbe} {
		k.sh(fmt.Sprintf("for i in $(seq 600); do docker exec warren-%d %s && exit; sleep 0.2; done; docker logs warren-%[1]d; exit 1", i, quote(p.Exec.Command...)))
	}
	k.sh(fmt.Sprintf("for i in $(seq 600); do bash -c '</dev/tcp/%s/5672' 2>/dev/null && exit; sleep 0.2; done; docker logs warren-%d; exit 1", k.addresses[i], i))
	k.exec(i, c.LivenessProbe.Exec.Command...)
}

// stop ends a pod, whatever its hook returns; the result is whether the hook succeeded.
func (k *kubelet) stop(i int) bool {
	k.t.Helper()
	hook := quote(k.spec.Containers[0].Lifecycle.PreStop.Exec.Command...)
	delete(k.addresses, i)
	return !strings.Contains(k.sh(fmt.Sprintf("docker exec warren-%d %s || echo hook failed; docker stop --time 90 warren-%[1]d; docker rm warren-%[1]d", i, hook)), "hook failed")
}

func (k *kubelet) client(i int, args ...string) string {
	k.t.Helper()
	return k.n.client(&host{t: k.t, address: k.addresses[i]}, args...)
}

// scaleDown runs the command of docs/install.md, and the job that Helm waits for meanwhile.
func (k *kubelet) scaleDown() {
	k.t.Helper()
	wait := k.n.background(dist, block(k.t, "Kubernetes", 2))
	k.sh(until("kubectl get job/warren-retire"))
	k.run(k.template("job/warren-retire"), "retire", "--rm")
	k.sh(`kubectl patch job/warren-retire --subresource status --type merge --patch '{"status": {"succeeded": 1,
		"startTime": "2025-01-01T00:00:00Z", "completionTime": "2025-01-01T00:00:01Z",
		"conditions": [{"type": "SuccessCriteriaMet", "status": "True"}, {"type": "Complete", "status": "True"}]}}'`)
	if err := wait(); err != nil {
		k.t.Fatalf("scale down: %v", err)
	}
}

func (k *kubelet) hasMembers(want int) {
	k.t.Helper()
	k.exec(0, "rabbitmqctl", "await_online_nodes", fmt.Sprint(want))
	var status struct {
		Nodes []string `json:"disk_nodes"`
	}
	if err := json.Unmarshal([]byte(k.exec(0, "rabbitmqctl", "cluster_status", "--formatter", "json")), &status); err != nil || len(status.Nodes) != want {
		k.t.Errorf("the members are %v, want %d (%v)", status.Nodes, want, err)
	}
}

// The pods of the chart form a cluster, are rolled to new addresses and a new cookie while it has messages, and are scaled up, down and
// up again. Nobody types another command than Helm's for that.
func TestPods(t *testing.T) {
	n := newNetwork(t)
	n.kubernetes()
	sh, dir := n.containers()
	k := &kubelet{t: t, n: n, sh: sh, dir: dir, addresses: map[int]string{}}
	k.image = strings.TrimSpace(sh("docker load --quiet --input warren-*-image-linux-amd64.tar 2>/dev/null | sed 's/.*image: //'"))
	sh("cd " + dir + "; mkdir config tls; cd tls; openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=warren -keyout tls.key -out tls.crt; " +
		"cp tls.crt ca.crt; chgrp 999 *; chmod 440 *")
	sh("helm install warren ./warren-*-chart.tgz --set 'auth.password=a long password,auth.cookie=the first cookie,tls.secret=tls,synchronisationTimeout=120'")
	k.start(0, 1, 2)
	sh("openssl s_client -verify_return_error -CAfile " + dir + "/tls/ca.crt -connect " + k.addresses[0] + ":5671 </dev/null")
	k.exec(0, "rabbitmqctl", "set_policy", "two", "^", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}`)
	k.client(0, "declare", "orders")
	k.client(0, "publish", "orders", "kept")
	for step := range 2 {
		sh(cookieStep(t, step))
		for i := 2; i >= 0; i-- { // as a StatefulSet is updated
			if !k.stop(i) {
				t.Errorf("the hook of pod %d failed", i)
			}
			k.start(i)
		}
	}

	const scale = "helm upgrade warren ./warren-*-chart.tgz --reuse-values --set replicas="
	sh(scale + "5")
	k.start(3, 4)
	k.hasMembers(5)
	k.client(4, "declare", "late")
	k.client(4, "publish", "late", "kept")
	k.scaleDown()
	k.stop(4)
	k.stop(3)
	k.hasMembers(3)
	sh(scale + "4")
	k.start(3) // on the volume that it had
	k.hasMembers(4)
	for _, queue := range []string{"orders", "late"} {
		if got := k.client(3, "get", queue); got != "kept\n" {
			t.Errorf("at the end %s has %q", queue, got)
		}
	}
}
