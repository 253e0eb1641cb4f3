package test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// dist is where the files of the release are.
const dist = "../../dist"

// bootTime is for a system to boot on a busy machine.
const bootTime = 2 * time.Minute

// root is a clean Debian, made once for a machine. Tests see it through an overlay, and change nothing.
func root(t *testing.T) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(cache, "warren-packages-test", "debian")
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		t.Fatal(err)
	}
	fresh := dir + ".new"
	if err := os.RemoveAll(fresh); err != nil {
		t.Fatal(err)
	}
	do(t, "debootstrap", "--variant=minbase", "--include=systemd,systemd-sysv,dbus,sudo,rpm,dnf,openssl", "bookworm", fresh)
	if err := errors.Join(os.RemoveAll(filepath.Join(fresh, "etc/hostname")), os.Rename(fresh, dir)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// do runs a command on this machine.
func do(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// network is a switch, with a machine of its own from which clients come.
type network struct {
	t    *testing.T
	name string
}

func newNetwork(t *testing.T) network {
	t.Helper()
	if os.Getuid() != 0 {
		t.Fatal("this test makes network namespaces and containers, and needs root")
	}
	n := network{t, "wp" + strconv.Itoa(os.Getpid()%10000)}
	n.namespace(n.name)
	n.inside("ip", "link", "add", "switch", "type", "bridge")
	n.inside("ip", "addr", "add", "10.99.0.254/24", "dev", "switch")
	n.inside("ip", "link", "set", "switch", "up")
	return n
}

func (n network) namespace(name string) {
	n.t.Helper()
	do(n.t, "ip", "netns", "add", name)
	n.t.Cleanup(func() { do(n.t, "ip", "netns", "delete", name) })
	do(n.t, "ip", "-netns", name, "link", "set", "lo", "up")
}

// inside runs a command on the machine of the clients.
func (n network) inside(args ...string) string {
	n.t.Helper()
	return do(n.t, "nsenter", append([]string{"--net=/run/netns/" + n.name, "--"}, args...)...)
}

// host is a booted system with an address.
type host struct {
	t       *testing.T
	name    string
	address string
	init    int // its process 1
}

// boot starts hosts host1, host2, …, which know each other, and have dist as /dist.
func (n network) boot(count int) []*host {
	n.t.Helper()
	files, err := filepath.Abs(dist)
	if err != nil {
		n.t.Fatal(err)
	}
	var hosts []*host
	names := "127.0.0.1 localhost\n"
	for i := 1; i <= count; i++ {
		h := &host{t: n.t, name: fmt.Sprintf("host%d", i), address: fmt.Sprintf("10.99.0.%d", i)}
		names += h.address + " " + h.name + "\n"
		hosts = append(hosts, h)
	}
	for i, h := range hosts {
		space, port := fmt.Sprintf("%s-%d", n.name, i+1), fmt.Sprintf("port%d", i+1)
		n.namespace(space)
		n.inside("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", space)
		n.inside("ip", "link", "set", port, "master", "switch", "up")
		do(n.t, "ip", "-netns", space, "addr", "add", h.address+"/24", "dev", "eth0")
		do(n.t, "ip", "-netns", space, "link", "set", "eth0", "up")
		h.boot(space, files)
		h.run("cat > /etc/hosts <<'END'\n" + names + "END")
	}
	return hosts
}

func (h *host) boot(space, files string) {
	h.t.Helper()
	var log bytes.Buffer
	cmd := exec.Command("systemd-nspawn", "--quiet", "--directory="+root(h.t), "--volatile=overlay", "--boot", "--register=no", "--keep-unit",
		"--network-namespace-path=/run/netns/"+space, "--hostname="+h.name, "--bind-ro="+files+":/dist")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &log, &log, &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	h.t.Cleanup(func() {
		if h.t.Failed() {
			out, _ := h.try("journalctl --no-pager --lines 40 --unit warren")
			h.t.Logf("journal of %s:\n%s", h.name, out)
		}
		// The system is thrown away. It would outlive systemd-nspawn, whereas the end of its process 1 ends all of it, and systemd-nspawn too.
		if len(ended) == 0 {
			_ = syscall.Kill(cmp.Or(h.init, cmd.Process.Pid), syscall.SIGKILL)
		}
		<-ended
	})
	h.eventually(bootTime, "the system is up", func() bool {
		select {
		case err := <-ended:
			ended <- err
			h.t.Fatalf("%s did not boot: %v\n%s", h.name, err, log.Bytes())
		default:
		}
		children, err := os.ReadFile(fmt.Sprintf("/proc/%[1]d/task/%[1]d/children", cmd.Process.Pid))
		fields := strings.Fields(string(children))
		if err != nil || len(fields) == 0 {
			return false
		}
		h.init, err = strconv.Atoi(fields[0])
		out, _ := h.try("systemctl is-system-running")
		return err == nil && (out == "running\n" || out == "degraded\n")
	})
}

// try runs a script as root on the host.
func (h *host) try(script string, env ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	args := []string{"-t", strconv.Itoa(h.init), "-m", "-u", "-i", "-n", "-p", "-r", "-w", "--", "env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root"}
	out, err := exec.CommandContext(ctx, "nsenter", append(append(args, env...), "sh", "-ec", script)...).CombinedOutput()
	return string(out), err
}

// run is try for a script that must succeed.
func (h *host) run(script string, env ...string) string {
	h.t.Helper()
	out, err := h.try(script, env...)
	if err != nil {
		h.t.Fatalf("on %s: %s\n%v\n%s", h.name, script, err, out)
	}
	return out
}

func (h *host) eventually(limit time.Duration, what string, done func() bool) {
	h.t.Helper()
	for end := time.Now().Add(limit); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			h.t.Fatalf("%s: after %v it is not so that %s", h.name, limit, what)
		}
	}
}

// block is the first block of commands below a heading of docs/install.md, or the one after that.
func block(t *testing.T, heading string, number int) string {
	t.Helper()
	return blockOf(t, "install.md", heading, number)
}

func blockOf(t *testing.T, name, heading string, number int) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	_, text, found := strings.Cut(string(page), "\n## "+heading+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	parts := strings.Split(text, "```\n")
	if !found || len(parts) < 2*number+2 {
		t.Fatalf("docs/%s has no block %d below %q", name, number, heading)
	}
	return parts[2*number+1]
}
