package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// epmdOffset is the port of Erlang's name server (epmd), relative to the base port. The script that starts RabbitMQ uses the hundred ports
// below it.
const epmdOffset = 100

// shortPause is the longest pause after which a node is simply resumed. It is less than the 45 s after which Erlang's nodes may take a
// silent one for dead.
const shortPause = 30 * time.Second

// Release is a release of RabbitMQ that can be measured.
type Release struct {
	Name    string // of the cluster in results
	Version string // empty: that of $PEER_VERSION, or the script's default
	Mirrors bool   // it has mirrored queues
	// Subdirectory and PortOffset keep its cluster apart from those of the other releases.
	Subdirectory string
	PortOffset   int
}

// Releases are the last release with mirrored queues, and a current one.
var Releases = []Release{
	{Name: "rabbitmq", Mirrors: true},
	{Name: "rabbitmq4", Version: "4.2.5", Subdirectory: "4", PortOffset: 2 * epmdOffset},
}

// ReleaseNamed finds one of Releases.
func ReleaseNamed(name string) (Release, bool) {
	i := slices.IndexFunc(Releases, func(r Release) bool { return r.Name == name })
	if i < 0 {
		return Release{}, false
	}
	return Releases[i], true
}

// scriptEnv returns the peer script's variables for the release, and the release's own base port.
func (r Release) scriptEnv(dir string, basePort int) (env []string, ownBasePort int) {
	dir, basePort = filepath.Join(dir, r.Subdirectory), basePort+r.PortOffset
	// All these clusters use the same node names, so each needs a name server of its own.
	env = []string{"DIR=" + dir, "BASE_PORT=" + strconv.Itoa(basePort), "ERL_EPMD_PORT=" + strconv.Itoa(basePort+epmdOffset)}
	if r.Version != "" {
		env = append(env, "PEER_VERSION="+r.Version)
	}
	return env, basePort
}

// rabbitmq is a Cluster of RabbitMQ nodes on this machine, which a shell script starts and controls.
type rabbitmq struct {
	ctl
	name     string
	policies map[string]string // cache of the policies that were set, because the tool takes a second to start
	pausedAt time.Time
	script   string
	version  string
	nodes    []Node
	pids     []int
	started  bool

	certificate certificate
}

// RabbitMQ starts (or, if it runs already, uses) a RabbitMQ cluster through the peer script. The script's directory and ports
// are its own, from basePort on.
func RabbitMQ(ctx context.Context, release Release, script, dir string, nodes, basePort int) (Cluster, error) {
	certificate, err := certificateIn(dir)
	if err != nil {
		return nil, err
	}
	env, basePort := release.scriptEnv(dir, basePort)
	env = append(env, "CERTIFICATE="+string(certificate))
	r := &rabbitmq{name: release.Name, policies: map[string]string{}, script: script, ctl: ctl{argv: []string{script, "ctl", "1"}, env: env}}
	r.noMirrors, r.certificate = !release.Mirrors, certificate
	if err := r.status(ctx); err == nil && len(r.pids) == nodes {
		return r, r.askVersion(ctx)
	}
	if len(r.pids) == 0 {
		last := basePort + epmdOffset
		if len(r.nodes) > 0 { // the name server may be left from an earlier start
			last--
		}
		if err := portsAreFree(basePort+1, last); err != nil {
			return nil, fmt.Errorf("start %s: %w; choose other ports with --peer-base-port", r.name, err)
		}
	}
	r.started = true
	if err := r.start(ctx, nodes); err != nil {
		// Stop the nodes that have started, even if ctx has ended.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandLimit)
		defer cancel()
		return nil, errors.Join(err, r.Shutdown(ctx))
	}
	return r, nil
}

// portsAreFree returns an error if a port in the range is in use. That keeps the nodes and their tools away from somebody else's cluster
// and name server.
func portsAreFree(first, last int) error {
	for port := first; port <= last; port++ {
		ln, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
		if err != nil {
			return err
		}
		if err := ln.Close(); err != nil {
			return err
		}
	}
	return nil
}

// startLimit is how long the installation and the start of a cluster may take.
const startLimit = 15 * time.Minute

func (r *rabbitmq) start(ctx context.Context, nodes int) error {
	limited, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	if _, err := (ctl{argv: []string{r.script}, env: r.env}).run(limited, "start", strconv.Itoa(nodes)); err != nil {
		return err
	}
	if err := r.status(ctx); err != nil {
		return err
	}
	if len(r.pids) != nodes {
		return fmt.Errorf("start rabbitmq: %d of %d nodes run", len(r.pids), nodes)
	}
	return r.askVersion(ctx)
}

func (r *rabbitmq) askVersion(ctx context.Context) error {
	out, err := r.run(ctx, "version")
	if err != nil {
		return err
	}
	r.version = strings.TrimSpace(string(out))
	return nil
}

var statusLine = regexp.MustCompile(`(?m)^(\S+) pid=(\S+) amqp=(\S+).* amqps=(\S+)`)

func (r *rabbitmq) status(ctx context.Context) error {
	out, err := runTool(ctx, r.env, r.script, "status")
	if err != nil {
		return err
	}
	r.nodes, r.pids = nil, nil
	for _, m := range statusLine.FindAllStringSubmatch(string(out), -1) {
		r.nodes = append(r.nodes, Node{Name: m[1], URI: "amqp://guest:guest@" + m[3], TLSURI: r.certificate.uri(m[4])})
		if pid, err := strconv.Atoi(m[2]); err == nil {
			r.pids = append(r.pids, pid)
		}
	}
	return nil
}

func (r *rabbitmq) Name() string    { return r.name }
func (r *rabbitmq) Version() string { return r.version }
func (r *rabbitmq) Nodes() []Node   { return r.nodes }

func (r *rabbitmq) PIDs() ([]int, error) {
	if err := r.status(context.Background()); err != nil {
		return nil, err
	}
	if len(r.pids) != len(r.nodes) {
		return nil, fmt.Errorf("%d of %d nodes of rabbitmq run", len(r.pids), len(r.nodes))
	}
	return r.pids, nil
}

// SetPolicy implements Cluster.
func (r *rabbitmq) SetPolicy(ctx context.Context, name, pattern, definition string) error {
	if r.policies[name] == pattern+definition {
		return nil
	}
	delete(r.policies, name)
	if err := r.ctl.SetPolicy(ctx, name, pattern, definition); err != nil {
		return err
	}
	r.policies[name] = pattern + definition
	return nil
}

// ClearPolicy implements Cluster.
func (r *rabbitmq) ClearPolicy(ctx context.Context, name string) error {
	delete(r.policies, name)
	return r.ctl.ClearPolicy(ctx, name)
}

// Sync implements Cluster. It takes the start and end times inside the node, because rabbitmqctl takes a second to start.
func (r *rabbitmq) Sync(ctx context.Context, queue string) (began, ended time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, syncLimit)
	defer cancel()
	expr := fmt.Sprintf(`{ok,Q}=rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>,queue,<<%q>>)), A=os:system_time(microsecond), `+
		`R=rabbit_amqqueue:sync_mirrors(amqqueue:get_pid(Q)), B=os:system_time(microsecond), `+
		`io_lib:format("~p ~p ~p",[R,A,B]).`, queue)
	out, err := r.run(ctx, "eval", expr)
	if err != nil {
		return began, ended, err
	}
	return parseSync(string(out))
}

var syncAnswer = regexp.MustCompile(`ok (\d+) (\d+)`)

func parseSync(out string) (began, ended time.Time, err error) {
	m := syncAnswer.FindStringSubmatch(decodeChars(out))
	if m == nil {
		return began, ended, fmt.Errorf("synchronise a queue of rabbitmq: it answered %q", out)
	}
	a, err := strconv.ParseInt(m[1], 10, 64)
	if err != nil {
		return began, ended, fmt.Errorf("synchronise a queue of rabbitmq: %w", err)
	}
	b, err := strconv.ParseInt(m[2], 10, 64)
	if err != nil {
		return began, ended, fmt.Errorf("synchronise a queue of rabbitmq: %w", err)
	}
	return time.UnixMicro(a), time.UnixMicro(b), nil
}

// decodeChars turns a printed Erlang iolist back into text. In it, 32 stands for a space.
func decodeChars(s string) string {
	return strings.NewReplacer(",32,", " ", `"`, "", ",", "", "[", "", "]", "", "\n", "").Replace(s)
}

func (r *rabbitmq) Kill(_ context.Context, node int) (time.Time, error) {
	pids, err := r.PIDs()
	if err != nil {
		return time.Time{}, err
	}
	r.useOther(node)
	return killProcess(pids[node])
}

// Pause implements Cluster.
func (r *rabbitmq) Pause(_ context.Context, node int) (time.Time, error) {
	pids, err := r.PIDs()
	if err != nil {
		return time.Time{}, err
	}
	r.useOther(node)
	r.pausedAt = time.Now()
	return signal(pids[node], syscall.SIGSTOP)
}

// Resume implements Cluster. After a long pause each side takes the other for dead, and neither recovers by itself
// (cluster_partition_handling is ignore by default). Resume then restarts the node, as an operator would.
func (r *rabbitmq) Resume(ctx context.Context, node int) error {
	if time.Since(r.pausedAt) < shortPause {
		_, err := signal(r.pids[node], syscall.SIGCONT)
		return err
	}
	if _, err := runTool(ctx, r.env, r.script, "kill", strconv.Itoa(node+1)); err != nil {
		return err
	}
	return r.StartNode(ctx, node)
}

// useOther points rabbitmqctl at a node other than the one that is about to go away.
func (r *rabbitmq) useOther(node int) { r.argv[2] = strconv.Itoa((node+1)%len(r.nodes) + 1) }

func (r *rabbitmq) StopNode(ctx context.Context, node int) (time.Time, error) {
	r.useOther(node)
	at := time.Now()
	_, err := runTool(ctx, r.env, r.script, "stop-node", strconv.Itoa(node+1))
	return at, err
}

func (r *rabbitmq) StartNode(ctx context.Context, node int) error {
	_, err := runTool(ctx, r.env, r.script, "start-node", strconv.Itoa(node+1))
	return err
}

func (r *rabbitmq) Shutdown(ctx context.Context) error {
	if !r.started {
		return nil
	}
	_, err := runTool(ctx, r.env, r.script, "stop")
	return err
}
