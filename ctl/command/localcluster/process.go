package localcluster

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/google/renameio/v2"

	"warren/ctl/admin/locate"
	"warren/ctl/command/internal/outfile"
	"warren/dataplane/base/files/textfile"
)

// Process is the node's process; ok is false when none runs.
func (n Node) Process() (p locate.Process, ok bool) {
	content, err := textfile.Read(n.PIDFile())
	if err != nil {
		return locate.Process{}, false
	}
	fields := strings.Fields(string(content))
	if len(fields) != 2 {
		return locate.Process{}, false
	}
	pid, err := strconv.Atoi(fields[0])
	if err != nil {
		return locate.Process{}, false
	}
	start, err := strconv.ParseUint(fields[1], 10, 64)
	if err != nil {
		return locate.Process{}, false
	}
	p = locate.Process{PID: pid, Start: start}
	// Without a start time, the number may belong to any process by now, as after a reboot.
	identified := start != 0 || n.lockIsHeld()
	return p, identified && p.Alive()
}

// lockFile is locked by the node's process for as long as that process exists.
func (n Node) lockFile() string { return filepath.Join(n.Dir, "running") }

// newLock returns a new, locked lockFile for the node's process to inherit.
func (n Node) newLock() (*os.File, error) {
	if err := os.Remove(n.lockFile()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	lock, err := os.Create(n.lockFile())
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil { // it waits only for a call of lockIsHeld
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// lockIsHeld reports whether the process that was last started for the node still exists.
func (n Node) lockIsHeld() bool {
	lock, err := os.Open(n.lockFile())
	if err != nil {
		return false
	}
	defer lock.Close()
	return errors.Is(syscall.Flock(int(lock.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// checkPorts returns an error if another process listens on the node's AMQP or inter-node port. binary is the command named in the error's
// advice.
func (n Node) checkPorts(binary string) error {
	for _, port := range []struct {
		number int
		use    string
	}{{n.AMQPPort, "AMQP"}, {n.InternodePort, "inter-node"}} {
		l, err := net.Listen("tcp", loopback(port.number))
		if errors.Is(err, syscall.EADDRINUSE) {
			other := ""
			if n.wasEverStarted() {
				other = " --dir OTHER" // an existing cluster cannot change its ports
			}
			return fmt.Errorf("port %d (%s of %s) is in use; stop what listens there, or choose other ports: %s cluster start%s --port-offset K",
				port.number, port.use, n.Name, binary, other)
		}
		if err != nil {
			return fmt.Errorf("port %d (%s of %s): %w", port.number, port.use, n.Name, err)
		}
		if err := l.Close(); err != nil {
			return fmt.Errorf("port %d (%s of %s): %w", port.number, port.use, n.Name, err)
		}
	}
	return nil
}

// child is a node's process that this process started.
type child struct {
	node    Node
	process locate.Process
	ended   chan struct{} // closed when the process has exited
}

// spawn starts the node's process in a session of its own, so that Ctrl-C in the terminal is for the tool alone.
func (c *Cluster) spawn(n Node, binary string) (*child, error) {
	fail := func(err error) (*child, error) { return nil, fmt.Errorf("start %s: %w", n.Name, err) }
	if err := os.MkdirAll(n.Dir, 0o755); err != nil {
		return fail(err)
	}
	// The lock keeps two commands from both starting the node. The second would overwrite the pid file of the running process.
	dir, err := os.Open(n.Dir)
	if err != nil {
		return fail(err)
	}
	defer dir.Close()
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return fail(fmt.Errorf("lock %s (is another command starting it?): %w", n.Dir, err))
	}
	defer syscall.Flock(int(dir.Fd()), syscall.LOCK_UN) // closing is not enough while a child that was just forked shares the file
	if p, ok := n.Process(); ok {
		return nil, fmt.Errorf("start %s: it is already running, as process %d", n.Name, p.PID)
	}
	if err := n.checkPorts(binary); err != nil {
		return nil, err
	}
	if _, err := locate.EnsureCookie(n.CookieFile); err != nil {
		return fail(err)
	}
	extra, _, err := textfile.ReadOptional(n.ExtraConfigFile())
	if err != nil {
		return fail(err)
	}
	text := c.config(n)
	if hasManagement(binary) {
		text += n.managementConfig()
	}
	if err := outfile.Write(n.ConfigFile(), append([]byte(text), textfile.Decode(extra)...), outfile.New{Mode: 0o600}); err != nil {
		return fail(err)
	}
	log, err := os.OpenFile(n.LogFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return fail(err)
	}
	defer log.Close() // the child has its own descriptor
	lock, err := n.newLock()
	if err != nil {
		return fail(err)
	}
	defer lock.Close() // the lock stays with the child's descriptor
	cmd := exec.Command(binary, "server", "--node", n.Name, "--data", n.DataDir(), "--config", n.ConfigFile(), "--cookie-file", n.CookieFile)
	cmd.Dir, cmd.ExtraFiles = c.dir, []*os.File{lock}
	// The list of plugins in /etc/rabbitmq is another broker's, and is often closed to this user. The user's own variable comes later, and wins.
	cmd.Env = append([]string{"RABBITMQ_ENABLED_PLUGINS_FILE=" + filepath.Join(n.Dir, "enabled_plugins")}, cmd.Environ()...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return fail(err)
	}
	p, err := locate.ProcessOf(cmd.Process.Pid)
	if err == nil {
		err = writePIDFile(n.PIDFile(), p)
	}
	if err != nil {
		return fail(errors.Join(err, cmd.Process.Kill(), cmd.Wait()))
	}
	started := &child{node: n, process: p, ended: make(chan struct{})}
	go func() { // reaps the child; ends with the child or with this process
		defer close(started.ended)
		_ = cmd.Wait() // the node's log says why it exited
	}()
	return started, nil
}

func writePIDFile(file string, p locate.Process) error {
	content := fmt.Appendf(nil, "%d\n%d\n", p.PID, p.Start)
	if err := renameio.WriteFile(file, content, 0o644, renameio.WithTempDir(filepath.Dir(file))); err != nil {
		return fmt.Errorf("write pid file: %w", err)
	}
	return nil
}

// lastLogErrors is the end of the node's log, for the message about why it did not start.
func (n Node) lastLogErrors() string {
	const tail = 2048
	f, err := os.Open(n.LogFile())
	if err != nil {
		return ""
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() > tail {
		if _, err := f.Seek(-tail, io.SeekEnd); err != nil {
			return ""
		}
	}
	content, err := io.ReadAll(io.LimitReader(f, tail))
	if err != nil {
		return ""
	}
	return lastErrors(string(content))
}

// lastErrors returns the "Error: " lines at the end of a log, of which a bad configuration causes several. Without any, it returns the last
// line.
func lastErrors(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	first := len(lines) - 1
	for strings.HasPrefix(lines[first], "Error: ") && first > 0 && strings.HasPrefix(lines[first-1], "Error: ") {
		first--
	}
	return strings.Join(lines[first:], "\n")
}

// Tool returns the command with which the user runs rabbitmqctl: the link beside the binary if there is one, or else the subcommand "ctl".
func Tool(binary string) string {
	link := filepath.Join(filepath.Dir(binary), "rabbitmqctl")
	if _, err := os.Stat(link); err == nil {
		return link
	}
	return binary + " ctl"
}
