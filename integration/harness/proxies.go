package harness

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"warren/integration/cluster"
	"warren/integration/repository"
)

// ProxyExample is a block of docs/operating/proxies.md, with each of some words replaced by the one after it.
func ProxyExample(t *testing.T, block int, words ...string) string {
	t.Helper()
	page, err := os.ReadFile(repository.Path(t, "docs/operating/proxies.md"))
	if err != nil {
		t.Fatal(err)
	}
	text := regexp.MustCompile("(?s)```\n(.*?)```").FindAllStringSubmatch(string(page), -1)[block][1]
	for i := 0; i < len(words); i += 2 {
		if !strings.Contains(text, words[i]) {
			t.Fatalf("the example lacks %q:\n%s", words[i], text)
		}
	}
	return strings.NewReplacer(words...).Replace(text)
}

// StartProxy runs a program until the test ends, with a file of settings as its last argument, and waits until it
// listens at an address. It returns what reads its output.
func StartProxy(t *testing.T, address, settings string, command ...string) (output func() string) {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "settings")
	log, err := os.Create(filepath.Join(dir, "log"))
	if err == nil {
		defer log.Close()
		err = os.WriteFile(file, []byte(settings), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(command[0], append(command[1:], file)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = dir, log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v; the target of make installs it", err)
	}
	output = func() string {
		text, _ := os.ReadFile(log.Name()) // it was just made
		return string(text)
	}
	t.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait()
		if t.Failed() {
			t.Logf("%s says:\n%s", command[0], output())
		}
	})
	cluster.Eventually(t, Hang, command[0]+" listens", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	return output
}
