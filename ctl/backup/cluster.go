package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

const (
	dialTimeout = 3 * time.Second
	callTimeout = 15 * time.Second
	// slowTimeout is for requests about all queues or definitions.
	slowTimeout = 5 * time.Minute
	// failureTimeout is how long a queue or a cluster may fail to answer before it is given up. A failover takes far
	// less.
	failureTimeout = time.Minute
	retryPause     = 250 * time.Millisecond
	// redialAfter is how long requests for a node that could not be dialled go through another node.
	redialAfter = 30 * time.Second
)

// Connection is a connection to a node; *admin.Client is one.
type Connection interface {
	admin.Node
	Close() error
}

// Dial connects to a node at its inter-node address. If node is empty, it connects to the one that the operator named.
type Dial func(ctx context.Context, node, address string) (Connection, error)

// cluster sends requests to the nodes of one cluster, over a pool of connections. Its methods may be called from any goroutine.
type cluster struct {
	dial        Dial
	info        admin.BackupClusterInfo // as it was at the start; Node is the one that the operator named
	describedAt time.Time               // when info was received
	batchSize   batchSize
	// distant is true for the cluster of a Site, which is polled every few seconds over a long-distance connection.
	distant bool
	delays  delays

	mu         sync.Mutex
	idle       map[string][]Connection
	unreached  map[string]time.Time // when a node could not be dialled
	lastAnswer string               // the node that is asked first when any will do
}

// connect dials the node that the operator named, and fetches the description of its cluster. It refuses a cluster that is too old for this
// tool.
func connect(ctx context.Context, dial Dial) (*cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, failureTimeout)
	defer cancel()
	conn, err := dial(ctx, "", "")
	if err != nil {
		return nil, err
	}
	info, err := awaitMembers(ctx, conn)
	if err != nil {
		_ = conn.Close() // the first error matters more
		return nil, wrapUnanswered(err)
	}
	// Every release that this tool supports sets KeepsSurplus. Older releases cannot keep restored messages beyond a queue's length limit.
	if !info.KeepsSurplus { // a restore or a switch of sites would lose messages there
		_ = conn.Close()
		return nil, admin.Errorf(admin.CodeRefused, "the cluster of %s runs a release before %s: use the warren of its own release, or upgrade it first",
			info.Node, state.FloorRelease)
	}
	return &cluster{
		dial: dial, info: info, describedAt: time.Now(),
		idle: map[string][]Connection{info.Node: {conn}}, unreached: map[string]time.Time{}, lastAnswer: info.Node,
	}, nil
}

// awaitMembers describes the cluster once it has a node. A new cluster answers before its first node has registered, and
// there would be nobody to send requests to. Temporary refusals, as during an election, are retried for callTimeout.
func awaitMembers(ctx context.Context, n admin.Node) (admin.BackupClusterInfo, error) {
	for began := time.Now(); ; {
		info, err := admin.BackupCluster.Ask(ctx, n, admin.None{})
		mayPass := errors.As(err, new(*admin.Error)) && !isPermanent(err) && time.Since(began) < callTimeout
		failed := err != nil && !mayPass
		if failed || len(info.Addresses) > 0 {
			return info, err
		}
		if !retry.Sleep(ctx, retryPause) {
			return info, fmt.Errorf("wait for the first node of the cluster to start: %w", ctx.Err())
		}
	}
}

// ErrConnection marks an error that is not a node's answer.
var ErrConnection = errors.New("the cluster does not answer")

// wrapUnanswered wraps an error in ErrConnection unless it is a node's answer.
func wrapUnanswered(err error) error {
	if err == nil || errors.As(err, new(*admin.Error)) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrConnection, err)
}

func (c *cluster) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conns := range c.idle {
		for _, conn := range conns {
			_ = conn.Close() // every answer has been read
		}
	}
	clear(c.idle)
}

// request sends one request to a node. It may be run more than once.
type request func(context.Context, admin.Node) error

var errUnreached = errors.New("cannot be reached")

// connection returns an idle connection to a node, or a new one.
func (c *cluster) connection(ctx context.Context, node string) (conn Connection, fresh bool, err error) {
	c.mu.Lock()
	if n := len(c.idle[node]); n > 0 {
		conn, c.idle[node] = c.idle[node][n-1], c.idle[node][:n-1]
	}
	failed, known := c.unreached[node]
	c.mu.Unlock()
	switch {
	case conn != nil:
		return conn, false, nil
	case known && (time.Since(failed) < redialAfter || c.distant && time.Since(failed) < redialSiteAfter):
		return nil, false, fmt.Errorf("%s %w", node, errUnreached)
	}
	if conn, err = c.dialMember(ctx, node); err != nil {
		c.mu.Lock()
		c.unreached[node] = time.Now()
		c.mu.Unlock()
		return nil, false, fmt.Errorf("%s %w: %w", node, errUnreached, err)
	}
	return conn, true, nil
}

// dialMember connects to a node. For the node that the operator named, it first tries the address that the operator gave.
func (c *cluster) dialMember(ctx context.Context, node string) (Connection, error) {
	if node == c.info.Node {
		if conn, err := c.dialAs(ctx, node, "", ""); err == nil {
			return conn, nil
		}
	}
	if c.info.Addresses[node] == "" {
		return nil, errors.New("its address is not known")
	}
	return c.dialAs(ctx, node, node, c.info.Addresses[node])
}

// dialAs dials, and makes sure that the expected node of this cluster answers. From the tool's machine, an address may lead to another node
// or another cluster. name and address are passed to Dial; both are empty for the address that the operator gave.
func (c *cluster) dialAs(ctx context.Context, node, name, address string) (Connection, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := c.dial(ctx, name, address)
	if err != nil {
		return nil, err
	}
	info, err := admin.BackupCluster.Ask(ctx, conn, admin.None{})
	if err == nil && (info.ID != c.info.ID || info.Node != node) {
		err = fmt.Errorf("%s of cluster %s answers in its place", info.Node, info.Name)
	}
	if err != nil {
		_ = conn.Close() // the connection is not used
		return nil, err
	}
	return conn, nil
}

// runDirectly runs a request on a connection to a node. If a reused connection turns out to be closed, it tries another.
func (c *cluster) runDirectly(ctx context.Context, node string, timeout time.Duration, r request) error {
	defer c.delays.trackRequest(node)()
	for {
		conn, fresh, err := c.connection(ctx, node)
		if err != nil {
			return err
		}
		call, cancel := context.WithTimeout(ctx, timeout)
		err = r(call, conn)
		late := call.Err() != nil
		cancel()
		if refused := (*admin.Error)(nil); !late && (err == nil || errors.As(err, &refused)) {
			c.mu.Lock()
			c.idle[node] = append(c.idle[node], conn)
			c.mu.Unlock()
			return err
		}
		_ = conn.Close()   // the connection has failed
		if fresh || late { // otherwise retry: the node may have closed an idle connection
			return err
		}
	}
}

// withAnyNode runs a request on the first node that can be reached, beginning with the one that answered last. If the request
// fails there, the next call begins with the following node.
func (c *cluster) withAnyNode(ctx context.Context, timeout time.Duration, r request) (err error) {
	defer func() { c.delays.note(err) }()
	nodes := slices.Sorted(maps.Keys(c.info.Addresses))
	c.mu.Lock()
	first := max(slices.Index(nodes, c.lastAnswer), 0)
	c.mu.Unlock()
	for i := range nodes {
		at := (first + i) % len(nodes)
		if err = c.runDirectly(ctx, nodes[at], timeout, r); errors.Is(err, errUnreached) {
			continue
		}
		if err != nil {
			at = (at + 1) % len(nodes)
		}
		c.mu.Lock()
		c.lastAnswer = nodes[at]
		c.mu.Unlock()
		return err
	}
	c.mu.Lock()
	clear(c.unreached) // any node may be back by the next attempt
	c.mu.Unlock()
	return err
}

// at runs a request that is addressed to a node. If this machine cannot reach that node, the request goes through another.
func (c *cluster) at(ctx context.Context, node string, r request) error {
	err := c.runDirectly(ctx, node, callTimeout, r)
	if errors.Is(err, errUnreached) {
		err = c.withAnyNode(ctx, callTimeout, r)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", node, err)
	}
	return nil
}

// onAnyNode runs a request that any node can answer, and retries it on the other nodes after a failure.
func (c *cluster) onAnyNode(ctx context.Context, r request) error {
	// Skip the probe below for a distant cluster. During a backup's cut, each round trip prolongs the time in which the nodes must keep all
	// removed messages.
	if c.distant && c.withAnyNode(ctx, callTimeout, r) == nil {
		return nil
	}
	return wrapUnanswered(repeat(ctx, func() error {
		// Probe with a short timeout first, so that a silent node does not cost slowTimeout.
		err := c.withAnyNode(ctx, callTimeout, func(ctx context.Context, n admin.Node) error {
			_, err := admin.BackupCluster.Ask(ctx, n, admin.None{})
			return err
		})
		if err != nil {
			return err
		}
		return c.withAnyNode(ctx, slowTimeout, r)
	}))
}

// queues lists the durable queues, with every change that was made before the call.
func (c *cluster) queues(ctx context.Context) (all []admin.BackupQueue, err error) {
	err = c.onAnyNode(ctx, func(ctx context.Context, n admin.Node) (err error) {
		all, err = admin.BackupQueues.All(ctx, n, admin.None{})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the queues: %w", err)
	}
	return all, nil
}

// isPermanent reports whether an error is a permanent refusal, so that a retry is pointless.
func isPermanent(err error) bool {
	var refused *admin.Error
	return errors.As(err, &refused) &&
		!slices.Contains([]admin.Code{admin.CodeUnavailable, admin.CodeUnreachable, admin.CodeTimeout, admin.CodeInternal}, refused.Code)
}

// repeat calls try until it succeeds, fails for good, or has failed for longer than failureTimeout.
func repeat(ctx context.Context, try func() error) error {
	var failing time.Time
	for {
		err := try()
		if failing.IsZero() {
			failing = time.Now()
		}
		if err == nil || isPermanent(err) || time.Since(failing) > failureTimeout {
			return err
		}
		if !retry.Sleep(ctx, retryPause) {
			return ctx.Err()
		}
	}
}

// forEachParallel calls f for all items, atOnce at a time. It stops at the first error.
func forEachParallel[T any](ctx context.Context, atOnce int, items []T, f func(context.Context, T) error) error {
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(atOnce)
	for _, item := range items {
		if running.Err() != nil {
			break
		}
		g.Go(func() error { return f(running, item) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

// globals lists the cluster's global parameters, among which are the records of unfinished restores.
func (c *cluster) globals(ctx context.Context) (all []info.Parameter, err error) {
	err = c.onAnyNode(ctx, func(ctx context.Context, n admin.Node) (err error) {
		all, err = admin.ListGlobalParameters.All(ctx, n, admin.None{})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("look for an unfinished restore: %w", err)
	}
	return all, nil
}

// setGlobal stores value as JSON in a global parameter.
func (c *cluster) setGlobal(ctx context.Context, name string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return c.onAnyNode(ctx, func(ctx context.Context, n admin.Node) error {
		return admin.SetGlobalParameter.Do(ctx, n, info.Parameter{Name: name, Value: info.JSON(text)})
	})
}

// clearGlobal removes a global parameter, if it exists.
func (c *cluster) clearGlobal(ctx context.Context, name string) error {
	err := c.onAnyNode(ctx, func(ctx context.Context, n admin.Node) error {
		return admin.ClearGlobalParameter.Do(ctx, n, admin.ObjectName{Name: name})
	})
	if admin.CodeOf(err) == admin.CodeNotFound {
		return nil
	}
	return err
}
