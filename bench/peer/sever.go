package peer

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// cgroupRoot is where nft looks for control groups.
const cgroupRoot = "/sys/fs/cgroup"

// CanSever returns an ErrUnsupported with the reason if Sever cannot work on this machine.
func CanSever() error {
	_, noFilter := exec.LookPath("nft")
	if _, noList := exec.LookPath("ss"); noFilter != nil || noList != nil || os.Geteuid() != 0 {
		return fmt.Errorf("a link is broken only by root on Linux, with nftables and iproute2: %w", ErrUnsupported)
	}
	return nil
}

// Sever drops all packets between two processes of this machine until mend is called. The caller must call mend after an error, too. Both
// processes have the same address, so the firewall rules match their open connections by port, and new connections by a control group for
// each process.
func Sever(ctx context.Context, pids [2]int) (mend func() error, _ error) {
	var undo []func() error
	mend = func() (err error) {
		for _, step := range undo {
			err = errors.Join(err, step())
		}
		return err
	}
	if err := CanSever(); err != nil {
		return mend, err
	}
	var groups [2]string
	for i, pid := range pids {
		group, leave, err := ownGroup(pid)
		if err != nil {
			return mend, fmt.Errorf("give process %d a control group: %w", pid, err)
		}
		groups[i], undo = group, append(undo, leave)
	}
	sockets, err := exec.CommandContext(ctx, "ss", "-Htanp").Output()
	if err != nil {
		return mend, fmt.Errorf("list the sockets: %w", err)
	}
	chains, err := severingChains(string(sockets), pids, groups)
	if err != nil {
		return mend, err
	}
	table := fmt.Sprint("table inet warren_bench_", pids[0])
	undo = append(undo, func() error { return filter(context.WithoutCancel(ctx), "delete "+table) })
	return mend, filter(ctx, table+" {\n"+chains+"}")
}

func filter(ctx context.Context, script string) error {
	cmd := exec.CommandContext(ctx, "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(script + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("change the packet filter: %w: %s", err, lastLines(string(out)))
	}
	return nil
}

// ownGroup moves a process into a new control group below its present one. It returns the nft expression that matches the group, and a
// function that undoes the move.
func ownGroup(pid int) (match string, leave func() error, _ error) {
	listed, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	if err != nil {
		return "", nil, err
	}
	_, present, _ := strings.Cut("\n"+string(listed), "\n0::")
	group := filepath.Join(strings.TrimSpace(present), fmt.Sprint("warren-bench-", pid))
	level := strings.Count(group, "/")
	if _, err := os.Stat(cgroupRoot + "/unified"); err == nil { // both versions of control groups are mounted
		group = "/unified" + group
	}
	dir := cgroupRoot + group
	join := func(dir string) error { return os.WriteFile(dir+"/cgroup.procs", []byte(strconv.Itoa(pid)), 0o600) }
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", nil, err
	}
	leave = func() error { return errors.Join(join(filepath.Dir(dir)), os.Remove(dir)) }
	return fmt.Sprintf("socket cgroupv2 level %d %q", level, group[1:]), leave, join(dir)
}

// severingChains returns the nftables chains that separate two processes. sockets is the output of ss.
func severingChains(sockets string, pids [2]int, groups [2]string) (string, error) {
	var opened, opening strings.Builder
	for i, pid := range pids {
		_, own := portsOf(sockets, pid)
		listening, theirs := portsOf(sockets, pids[1-i])
		for _, ports := range own {
			if slices.Contains(theirs, [2]string{ports[1], ports[0]}) {
				fmt.Fprintf(&opened, "iif lo tcp sport %s tcp dport %s drop\n", ports[0], ports[1])
			}
		}
		fmt.Fprintf(&opening, "%s tcp dport { %s } drop\n", groups[i], strings.Join(listening, ", "))
	}
	if opened.Len() == 0 {
		return "", fmt.Errorf("the processes %d and %d have no connection", pids[0], pids[1])
	}
	return "chain opened { type filter hook input priority 0\n" + opened.String() + "}\n" +
		"chain opening { type filter hook output priority 0\n" + opening.String() + "}\n", nil
}

// portsOf returns where a process listens, and the local and the remote port of each of its connections.
func portsOf(sockets string, pid int) (listening []string, connected [][2]string) {
	port := func(address string) string { return address[strings.LastIndex(address, ":")+1:] }
	for line := range strings.Lines(sockets) {
		switch f := strings.Fields(line); {
		case !strings.Contains(line, fmt.Sprintf("pid=%d,", pid)):
		case f[0] == "LISTEN":
			listening = append(listening, port(f[3]))
		default:
			connected = append(connected, [2]string{port(f[3]), port(f[4])})
		}
	}
	return listening, connected
}
