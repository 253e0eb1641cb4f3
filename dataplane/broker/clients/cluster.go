package clients

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"warren/dataplane/link"
	"warren/metadata/base/retry"
)

// countTimeout limits how long a new client waits for nodes that are reachable but do not return their counts of connections.
const countTimeout = 2 * time.Second

// Links are the links to the other nodes; see link.Transport.
type Links interface {
	link.Caller
	HandleCall(method string, h link.CallHandler)
}

// Cluster asks the servers of all nodes about their clients, and answers for this node's. Its methods may be called from any goroutine.
type Cluster struct {
	Self  string
	Links Links
	Log   *slog.Logger
	// Nodes returns the nodes that are up, including this one. Reachable reports whether another node answers at present.
	Nodes     func() []string
	Reachable func(node string) bool
	// Silent returns the nodes among Nodes that do not answer, so that lists need not wait for them. It may be nil.
	Silent func() []string
	// Server is this node's present server, nil while the node takes no part in its cluster.
	Server func() *Server
	// Logins counts clients' attempts to log in to this node.
	Logins Logins
	// Requests are this node's long-lived requests over HTTP.
	Requests Requests
}

// Register installs the handlers for the calls of other nodes. It must be called before the links are started.
func (c *Cluster) Register() {
	c.Links.HandleCall(callList, link.TypedHandler(func(_ context.Context, q listQuestion) ([]Client, error) { return c.here(q), nil }))
	c.Links.HandleCall(callClose, link.TypedHandler(func(ctx context.Context, which Selection) (uint64, error) {
		return c.closeLocal(ctx, which)
	}))
	c.Links.HandleCall(callCount, link.TypedHandler(func(_ context.Context, q countQuestion) (n counts, _ error) {
		if s := c.Server(); s != nil {
			n = s.count(q)
		}
		return n, nil
	}))
}

// here returns one page of this node's connections. A list of connections also includes the long-lived HTTP requests.
func (c *Cluster) here(q listQuestion) (page []Client) {
	if s := c.Server(); s != nil {
		page = s.list(q)
	}
	if q.Detail == Connections {
		page = append(page, c.Requests.list(q.After)...)
	}
	return page[:min(len(page), listPage)]
}

// closeLocal closes the selected connections and long-lived HTTP requests of this node, up to the selection's limit.
func (c *Cluster) closeLocal(ctx context.Context, which Selection) (closed uint64, err error) {
	if s := c.Server(); s != nil {
		closed, err = s.CloseSelected(ctx, which)
	}
	if which.Limit > 0 {
		if closed >= which.Limit {
			return closed, err
		}
		which.Limit -= closed
	}
	return closed + c.Requests.close(which), err
}

// List calls row for each connection on the nodes that are up, as their answers arrive, and stops when row fails. If detail is Consumers,
// it lists only the connections of vhost. It returns how many nodes did not answer.
func (c *Cluster) List(ctx context.Context, detail Detail, vhost string, row func(Client) error) (silent int, err error) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	nodes := c.Nodes()
	if c.Silent != nil {
		absent := c.Silent()
		nodes = slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return slices.Contains(absent, node) })
		silent = len(absent)
	}
	for _, node := range nodes {
		wg.Go(func() {
			q := listQuestion{Detail: detail, Vhost: vhost}
			for {
				page, failed := c.list(ctx, node, q)
				mu.Lock()
				if failed != nil {
					silent++
					c.Log.Warn("node did not list its clients", "peer", node, "error", failed)
				}
				for _, k := range page {
					if err == nil {
						err = row(k)
					}
				}
				stop := err != nil || len(page) < listPage
				mu.Unlock()
				if stop {
					return
				}
				q.After = page[len(page)-1].Connection.PID.ID
			}
		})
	}
	wg.Wait()
	return silent, err
}

func (c *Cluster) list(ctx context.Context, node string, q listQuestion) ([]Client, error) {
	if node == c.Self {
		return c.here(q), nil
	}
	return link.Ask[[]Client](ctx, c.Links, node, callList, q)
}

// Close closes the selected connections on the named nodes, or on all nodes that are up, with reply code 320 and the selection's reason. It
// returns how many connections it closed, and how many nodes did not answer.
func (c *Cluster) Close(ctx context.Context, which Selection, nodes ...string) (closed uint64, silent int) {
	if len(nodes) == 0 {
		nodes = c.Nodes()
	}
	limit := which.Limit
	for _, node := range nodes {
		if limit > 0 {
			if closed >= limit {
				break
			}
			which.Limit = limit - closed
		}
		n, err := c.closeOn(ctx, node, which)
		closed += n
		if err != nil {
			silent++
			c.Log.Warn("node did not close its clients' connections", "peer", node, "error", err)
		}
	}
	return closed, silent
}

// closeOn closes connections on one node. If the node does not answer, closeOn waits until the node is declared down, which ends all its
// connections anyway.
func (c *Cluster) closeOn(ctx context.Context, node string, which Selection) (uint64, error) {
	isUp := func() bool { return slices.Contains(c.Nodes(), node) }
	if node == c.Self || !isUp() {
		return link.Ask[uint64](ctx, c.Links, node, callClose, which)
	}
	ctx, stop := retry.ContextWhile(ctx, isUp)
	defer stop()
	closed, err := link.Ask[uint64](ctx, c.Links, node, callClose, which)
	if err != nil && !isUp() && slices.Contains(c.Nodes(), c.Self) {
		return 0, nil
	}
	return closed, err
}

// count adds up the connections and channels on all reachable nodes.
func (c *Cluster) count(ctx context.Context, q countQuestion) (sum counts) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, node := range c.Nodes() {
		if node != c.Self && !c.Reachable(node) {
			continue
		}
		wg.Go(func() {
			ctx, stop := retry.ContextWhile(ctx, func() bool { return node == c.Self || c.Reachable(node) })
			defer stop()
			n, err := link.Ask[counts](ctx, c.Links, node, callCount, q)
			if err != nil {
				c.Log.Warn("node did not return its number of clients", "peer", node, "error", err)
			}
			mu.Lock()
			defer mu.Unlock()
			sum.OfVhost += n.OfVhost
			sum.OfUser += n.OfUser
			sum.Channels += n.Channels
		})
	}
	wg.Wait()
	return sum
}
