package server

import (
	"context"
	"fmt"
	"net"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/monitor/redact"
	"warren/ctl/server/internal/startup"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/host/machine"
)

// describe reports on the process and its host for the diagnostic tools: arguments, environment, network, threads and stuck goroutines.
func (p process) describe(context.Context, admin.None) (admin.ProcessInfo, error) {
	cookie := p.cfg.Cookie
	if p.cfg.Cookies != nil {
		cookie = p.cfg.Cookies()[0]
	}
	out := admin.ProcessInfo{CookieHash: startup.CookieHash(cookie), Certificates: p.certificates.All()}
	if !machine.IsReal(p.cfg.Machine) {
		return out, nil
	}
	out.Arguments, out.Environment = redact.Arguments(os.Args), environment(os.Environ())
	out.Resolver, out.CPU, out.Waiting = resolver(), threads(), stuckGoroutines()
	var err error
	out.Interfaces, err = interfaces()
	return out, err
}

// environment returns the variables that Warren or the Go runtime reads, with their secrets hidden.
func environment(all []string) (out []string) {
	for _, v := range all {
		name, _, _ := strings.Cut(v, "=")
		switch {
		case !strings.HasPrefix(name, "RABBITMQ_") && !strings.HasPrefix(name, "WARREN_") &&
			!slices.Contains([]string{"GOMAXPROCS", "GOGC", "GOMEMLIMIT", "GODEBUG", "XDG_RUNTIME_DIR", "HOME"}, name):
		default:
			out = append(out, redact.Variable(v))
		}
	}
	slices.Sort(out)
	return out
}

func interfaces() (out []admin.NetworkInterface, _ error) {
	all, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list the network interfaces: %w", err)
	}
	for _, i := range all {
		one := admin.NetworkInterface{Name: i.Name, Hardware: strings.ToUpper(i.HardwareAddr.String()), Flags: strings.Split(i.Flags.String(), "|")}
		addresses, err := i.Addrs()
		if err != nil {
			return nil, fmt.Errorf("list the addresses of network interface %s: %w", i.Name, err)
		}
		for _, a := range addresses {
			one.Addresses = append(one.Addresses, a.String())
		}
		out = append(out, one)
	}
	return out, nil
}

// resolver describes the settings with which the process resolves host names.
func resolver() []info.NodeText {
	order := "files dns (no /etc/nsswitch.conf)"
	if b, err := os.ReadFile("/etc/nsswitch.conf"); err == nil {
		for line := range strings.Lines(string(b)) {
			if hosts, ok := strings.CutPrefix(strings.TrimSpace(line), "hosts:"); ok {
				order = strings.Join(strings.Fields(hosts), " ")
			}
		}
	}
	return []info.NodeText{
		{Node: "Lookup order", Text: order}, {Node: "Hosts file", Text: "/etc/hosts"},
		{Node: "Resolver conf file", Text: "/etc/resolv.conf"}, {Node: "Cache size", Text: "0 (nothing is cached)"},
	}
}

// threads returns the processor time of each thread of the process.
func threads() (out []admin.CPUTime) {
	const ticks = 100 // clock ticks per second in /proc (USER_HZ)
	for _, thread := range machine.Threads() {
		if stat, err := thread.Stat(); err == nil { // the thread may have ended
			out = append(out, admin.CPUTime{
				Name: strconv.Itoa(thread.PID), User: float64(stat.UTime) / ticks, System: float64(stat.STime) / ticks,
			})
		}
	}
	return out
}

// maxStacks bounds the text of the goroutines' stacks.
const maxStacks = 16 << 20

// longWaitHeader matches the header of a goroutine that has waited for minutes in a state where no wait should be long, such as for a lock or
// for memory. Waiting on a channel is normal.
var longWaitHeader = regexp.MustCompile(`^goroutine \d+.* \[(semacquire|sync\.\w+\.\w+|GC assist wait|runnable)[^,\]]*, (\d+ minutes)`)

// stuckGoroutines returns the goroutines that match longWaitHeader, grouped by their stacks.
func stuckGoroutines() (out []admin.Goroutines) {
	text := make([]byte, maxStacks)
	text = text[:runtime.Stack(text, true)]
	places := map[string]int{}
	for one := range strings.SplitSeq(string(text), "\n\n") {
		found := longWaitHeader.FindStringSubmatch(one)
		// A wait for a WaitGroup is normal, since it lasts as long as the group's goroutines run.
		if found == nil || strings.HasPrefix(found[1], "sync.WaitGroup") || strings.Contains(one, "sync.(*WaitGroup).Wait") {
			continue
		}
		_, stack, _ := strings.Cut(one, "\n")
		if i, ok := places[stack]; ok {
			out[i].Count++
			continue
		}
		places[stack] = len(out)
		lines := strings.Split(strings.ReplaceAll(stack, "\t", "    "), "\n")
		out = append(out, admin.Goroutines{Count: 1, State: found[1], Since: found[2], Stack: lines[:min(len(lines), 40)]})
	}
	return out
}
