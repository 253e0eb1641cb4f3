package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Hosts is a Cluster whose nodes run as a service manager runs them: "warren server", with a configuration that names no peers unless the
// test does. Of the Cluster's methods, those that start, stop and signal nodes do not apply.
type Hosts struct {
	*Cluster
	running map[int]*service
}

type service struct {
	process *os.Process
	ended   chan struct{}
}

// PrepareHosts makes n hosts with the same cookie, on which no node runs yet.
func PrepareHosts(t testing.TB, n int) *Hosts {
	t.Helper()
	h := &Hosts{Prepare(t, n), map[int]*service{}}
	if err := os.WriteFile(h.CookieFile(), []byte("the cookie of all hosts"), 0o400); err != nil {
		t.Fatal(err)
	}
	for i := 1; i <= n; i++ {
		h.SetConfig(i, "")
	}
	t.Cleanup(func() {
		for i := range h.running {
			h.End(i, syscall.SIGKILL)
		}
	})
	return h
}

// ConfigFile is the configuration of host i.
func (h *Hosts) ConfigFile(i int) string { return filepath.Join(h.nodeDir(i), "rabbitmq.conf") }

// SetConfig writes the configuration of host i: its ports, and lines.
func (h *Hosts) SetConfig(i int, lines string) {
	h.t.Helper()
	text := fmt.Sprintf("listeners.tcp.1 = %s\nwarren.internode.listen = %s\nwarren.internode.address = %[2]s\n"+
		"management.tcp.ip = 127.0.0.1\nmanagement.tcp.port = %d\nprometheus.tcp.ip = 127.0.0.1\nprometheus.tcp.port = %d\n%s\n",
		h.Address(i), h.InternodeAddress(i), managementPort+h.Offset+i-1, prometheusPort+h.Offset+i-1, lines)
	if err := os.MkdirAll(h.nodeDir(i), 0o700); err != nil {
		h.t.Fatal(err)
	}
	if err := os.WriteFile(h.ConfigFile(i), []byte(text), 0o600); err != nil {
		h.t.Fatal(err)
	}
}

// Command is a shell's command on host i, where the tools are in the path and the environment names the node and its configuration.
func (h *Hosts) Command(i int, line string) *exec.Cmd {
	cmd := h.Shell(":")
	cmd.Args[2], cmd.Dir = line, h.Dir
	cmd.Env = append(cmd.Env, h.variables(i)...)
	return cmd
}

func (h *Hosts) variables(i int) []string {
	return []string{
		"RABBITMQ_NODENAME=" + h.Name(i), "RABBITMQ_CONFIG_FILE=" + h.ConfigFile(i),
		"PATH=" + filepath.Dir(h.bin) + string(filepath.ListSeparator) + os.Getenv("PATH"),
	}
}

// Launch starts the node of host i once its last process has ended, and returns when tools reach it.
func (h *Hosts) Launch(i int) {
	h.t.Helper()
	h.awaitEnd(i)
	log, err := os.OpenFile(h.LogFile(i), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		h.t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(h.bin, "server", "--data", h.DataDir(i), "--cookie-file", h.CookieFile())
	cmd.Env, cmd.Stderr = append(h.env(), h.variables(i)...), log
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}
	s := &service{cmd.Process, make(chan struct{})}
	h.running[i] = s
	go func() {
		defer close(s.ended)
		_ = cmd.Wait() // its log says why it ended
	}()
	Eventually(h.t, startTimeout, h.Name(i)+" answers", func() bool {
		return strings.Contains(h.Tool("rabbitmqctl", i, "status", "--formatter", "json").Stdout, `"state"`)
	})
}

// Send sends a signal to the node of host i.
func (h *Hosts) Send(i int, sig syscall.Signal) {
	if s := h.running[i]; s != nil {
		_ = s.process.Signal(sig) // it may have ended
	}
}

// End sends a signal to the node of host i, if it runs, and waits for its end.
func (h *Hosts) End(i int, sig syscall.Signal) {
	h.t.Helper()
	h.Send(i, sig)
	h.awaitEnd(i)
}

func (h *Hosts) awaitEnd(i int) {
	h.t.Helper()
	if s := h.running[i]; s != nil {
		Eventually(h.t, startTimeout, h.Name(i)+" has ended", func() bool {
			select {
			case <-s.ended:
				return true
			default:
				return false
			}
		})
		delete(h.running, i)
	}
}
