//go:build compare

package compare

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"warren/integration/cluster"
)

// TestAnsible plays a book twice. The second time, nothing changes.
func TestAnsible(t *testing.T) {
	c := cluster.Start(t, 3)
	etc := t.TempDir()
	for _, dir := range []string{"upper/warren", "work"} {
		if err := os.MkdirAll(filepath.Join(etc, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	port := c.HTTPAddress(1)[strings.LastIndex(c.HTTPAddress(1), ":")+1:]
	// rabbitmq-plugins writes below /etc, which the overlay keeps from the machine.
	script := fmt.Sprintf("mount -t overlay -o lowerdir=/etc,upperdir=%s/upper,workdir=%[1]s/work overlay /etc; "+
		"ansible-playbook --extra-vars 'node=%s port=%s' testdata/ansible.yml", etc, c.Name(1), port)
	for _, want := range []string{`ok=12 +changed=11 `, `ok=12 +changed=0 `} {
		cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "sh", "-ec", script)
		cmd.Env = append(os.Environ(), "XDG_RUNTIME_DIR="+c.Dir, "LC_ALL=C.UTF-8", "PATH="+filepath.Dir(cluster.Binary(t))+":"+os.Getenv("PATH"))
		if out, err := cmd.CombinedOutput(); err != nil || !regexp.MustCompile(want).Match(out) {
			t.Fatalf("%v, want %s in\n%s", err, want, out)
		}
	}
	if got := c.Ctl(2, "-s", "list_queues", "-p", "shop", "name", "policy"); got != "orders\ttwo\n" {
		t.Errorf("queues: %q", got)
	}
}

// TestPuppet applies a manifest twice. The second time, nothing changes.
func TestPuppet(t *testing.T) {
	c := cluster.Start(t, 3)
	port := c.HTTPAddress(1)[strings.LastIndex(c.HTTPAddress(1), ":")+1:]
	tools := filepath.Dir(cluster.Binary(t))
	// The module has fixed paths below /etc and /usr/bin, which the overlays keep from the machine. Its facts come from
	// a file: Facter would inspect the machine, and ask a cloud's metadata service.
	script := fmt.Sprintf(`for dir in /etc /usr/bin; do
  mkdir -p "%[1]s$dir/upper" "%[1]s$dir/work"
  mount -t overlay -o "lowerdir=$dir,upperdir=%[1]s$dir/upper,workdir=%[1]s$dir/work" overlay $dir
done
ln -sf %[2]s/rabbitmqadmin /usr/bin/rabbitmqadmin
mkdir -p /etc/rabbitmq
printf '[default]\nport = %[3]s\n' >/etc/rabbitmq/rabbitmqadmin.conf
mkdir -p %[1]s/facts
echo '{"name":"test","values":{}}' >%[1]s/facts/test.json
puppet apply --detailed-exitcodes --color=false --vardir %[1]s/var \
  --certname test --facts_terminus json --client_datadir %[1]s testdata/puppet.pp`, t.TempDir(), tools, port)
	for _, want := range []int{2, 0} { // Puppet's statuses for changes, and for none
		cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "sh", "-ec", script)
		cmd.Env = append(os.Environ(), "XDG_RUNTIME_DIR="+c.Dir, "RABBITMQ_NODENAME="+c.Name(1), "LC_ALL=C.UTF-8",
			"PATH="+tools+":"+os.Getenv("PATH"))
		if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != want {
			t.Fatalf("%v, want the exit status %d after\n%s", err, want, out)
		}
	}
	if got := c.Ctl(2, "-s", "list_queues", "-p", "shop", "name", "policy"); got != "orders\ttwo\n" {
		t.Errorf("queues: %q", got)
	}
}

// TestRabbitHole runs the tests of the Go client of the HTTP API, unchanged, against a node on the usual ports. Those fail that need what
// Warren does not have, and no others.
func TestRabbitHole(t *testing.T) {
	lacking := []string{"lists deprecated feature flags"}
	c := cluster.StartConfigured(t, 1, "listeners.tcp.1 = 127.0.0.1:5672\nmanagement.tcp.port = 15672\nwarren.quorum_queues_as_mirrored = true")
	for _, line := range []string{
		"add_user policymaker policymaker", "set_user_tags policymaker policymaker", "set_permissions policymaker .* .* .*",
		"add_vhost rabbit/hole", "set_permissions -p rabbit/hole guest .* .* .*", "set_cluster_name rabbitmq@localhost",
	} {
		c.Ctl(1, strings.Fields(line)...)
	}
	passed := 0
	for _, s := range ginkgoSpecs(t, "github.com/michaelklishin/rabbit-hole/v3", "v3.5.0", "") {
		name := strings.Join(append(s.ContainerHierarchyTexts, s.LeafNodeText), " ")
		switch {
		case s.State == "passed":
			passed++
		case s.State == "skipped", slices.ContainsFunc(lacking, func(part string) bool { return strings.Contains(name, part) }):
			t.Logf("%s: %s, as expected", name, s.State)
		default:
			t.Errorf("%s: %s at %v: %.500s", name, s.State, s.Failure.Location.LineNumber, s.Failure.Message)
		}
	}
	t.Logf("%d passed", passed)
	if passed < 174 {
		t.Error("too few passed")
	}
}

type ginkgoSpec struct {
	ContainerHierarchyTexts []string
	LeafNodeText, State     string
	Failure                 struct {
		Message  string
		Location struct{ LineNumber int }
	}
}

func ginkgoSpecs(t *testing.T, module, version, flags string) []ginkgoSpec {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", "go mod init client; go get -t "+module+"@"+version+"; go test -c -o client.test "+module+
		"; GOMEGA_DEFAULT_EVENTUALLY_TIMEOUT=10s ./client.test -ginkgo.seed 1 -ginkgo.json-report report.json "+flags)
	cmd.Dir = dir
	out, _ := cmd.CombinedOutput() // the report says what failed
	var suites []struct{ SpecReports []ginkgoSpec }
	text, err := os.ReadFile(filepath.Join(dir, "report.json"))
	if err == nil {
		err = json.Unmarshal(text, &suites)
	}
	if err != nil || len(suites) != 1 {
		t.Fatalf("the report of the tests of %s: %v\n%s", module, err, out)
	}
	return suites[0].SpecReports
}
