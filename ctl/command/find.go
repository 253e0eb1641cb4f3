package command

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/locate"
	"warren/dataplane/base/info"
	"warren/dataplane/link"
)

// Where a node is, and with what to talk to it.

// place is what Dialer knows of a node.
type place struct {
	address string
	entry   locate.Entry // of the node, or of another one of its cluster, whose cookie and TLS files it shares
	known   bool         // entry is not empty
	// guessed: the address may be another node's by now, which must be found out before anything is asked of it.
	guessed bool
	notes   []string // how the address was found, if it was not simply registered
}

// Limits of asking other nodes where one is.
const (
	maxAsked = 3
	askLimit = time.Second
)

// find looks for a node: at the address that the user named, in the registry, where it was before its process ended, where other
// nodes of this user know it, and at last at the default port of its host.
func (d Dialer) find(ctx context.Context, t Target) (p place, err error) {
	entry, err := d.Registry.Find(t.Node)
	switch {
	case err == nil:
		p.entry, p.known, p.address = entry, true, entry.Address
	case !errors.Is(err, locate.ErrNotRegistered) && (t.Address == "" || t.CookieFile == ""):
		return p, err
	case t.Unnamed, t.Address != "" && t.CookieFile != "":
		p.notes = []string{"asked at " + t.Address + ", as --address says"}
	default:
		p.notes = d.notRegistered(t.Node)
	}
	switch {
	case t.Address != "":
		p.address = t.Address
		return p, nil
	case p.known:
		return p, nil
	}
	p.guessed = true
	if last, err := d.Registry.Last(t.Node); err == nil {
		p.address, p.entry, p.known = last.Address, last, true
		p.notes = append(p.notes, fmt.Sprintf("it was at %s as process %d, which has ended", last.Address, last.Process.PID))
		return p, nil
	}
	for i, other := range d.Registry.List() {
		if i == maxAsked {
			break
		}
		if info, ok := d.ask(ctx, t, other); ok {
			p.address, p.entry, p.known = info.Address, other, true
			p.notes = append(p.notes, fmt.Sprintf("%s knows it at %s, and says that it is %s", other.Node, info.Address, info.Status))
			return p, nil
		}
	}
	p.address = locate.DefaultAddress(t.Node)
	if other := d.alike(t.Node); other != "" {
		p.notes = append(p.notes, "did you mean -n "+other+"?")
	}
	p.notes = append(p.notes, "no address of node "+t.Node+" is known; the default is "+p.address)
	return p, nil
}

// ask asks another node for a member of its cluster.
func (d Dialer) ask(ctx context.Context, t Target, other locate.Entry) (info info.Node, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	c, _, err := d.connect(ctx, t, place{address: other.Address, entry: other, known: true})
	if err != nil {
		return info, false
	}
	defer c.Close()
	cluster, err := admin.ClusterStatus.Ask(ctx, c, admin.None{})
	if err != nil {
		return info, false
	}
	for _, n := range cluster.Nodes {
		if n.Name == t.Node && n.Address != "" {
			return n, true
		}
	}
	return info, false
}

// connect opens a connection to a place with the cookie and the TLS files of t or the place; it returns the cookie's file too.
func (d Dialer) connect(ctx context.Context, t Target, p place) (c *admin.Client, cookieFile string, err error) {
	cookie, cookieFile, err := d.cookie(t, p)
	if err != nil {
		return nil, cookieFile, err
	}
	tlsConf, err := tlsOf(t, p.entry)
	if err != nil {
		return nil, cookieFile, err
	}
	if tlsConf != nil && p.address == p.entry.Address {
		tlsConf.ServerName = p.entry.ServerName
	}
	conn, err := link.DialAuthenticated(ctx, p.address, link.ProtoAdmin, cookie, tlsConf)
	if err != nil {
		return nil, cookieFile, &dialError{err}
	}
	return admin.NewClient(conn), cookieFile, nil
}

// dialError is a failure of the connection itself.
type dialError struct{ err error }

// Error implements error.
func (e *dialError) Error() string { return e.err.Error() }

// Unwrap returns the cause.
func (e *dialError) Unwrap() error { return e.err }

// strangerError is another node at an address that was guessed.
type strangerError struct{ address, node string }

// Error implements error.
func (e *strangerError) Error() string {
	return fmt.Sprintf("the node at %s is %s; did you mean -n %[2]s?", e.address, e.node)
}

// Dial connects to t: see find for where, connect for with what. At an address that was guessed the node must say that it is the
// one. Errors: *unreachableError, or ctx's.
func (d Dialer) Dial(ctx context.Context, t Target) (Client, error) {
	p, err := d.find(ctx, t)
	if err != nil {
		return nil, &unreachableError{Node: t.label(), Reasons: []string{err.Error()}, Err: err}
	}
	c, cookieFile, err := d.connect(ctx, t, p)
	if err == nil && p.guessed {
		var status admin.NodeStatus
		if status, err = admin.Status.Ask(ctx, c, admin.None{}); err == nil && status.Name != t.Node {
			err = &strangerError{p.address, status.Name}
		}
		if err != nil {
			_ = c.Close() // it is of no use
		}
	}
	switch dial := (*dialError)(nil); {
	case err == nil:
		return c, nil
	case ctx.Err() != nil:
		return nil, fmt.Errorf("connect to %s: %w", t.label(), ctx.Err())
	case errors.As(err, &dial):
		return nil, &unreachableError{Node: t.label(), Reasons: append(p.notes, explain(err, p.address, cookieFile)...), Err: err}
	}
	return nil, &unreachableError{Node: t.label(), Reasons: append(p.notes, err.Error()), Err: err}
}

// notRegistered says which nodes there are instead.
func (d Dialer) notRegistered(node string) []string {
	var others []string
	for _, e := range d.Registry.List() {
		others = append(others, e.Node)
	}
	return []string{fmt.Sprintf("node %s is not registered as running on this machine (other nodes of this user: [%s])",
		node, strings.Join(others, ","))}
}

// alike is the node of this user that somebody may have meant: the one of that name on another host, or else the first; "" if there is none.
func (d Dialer) alike(node string) string {
	all := d.Registry.List()
	name, _, _ := strings.Cut(node, "@")
	for _, e := range all {
		if strings.HasPrefix(e.Node, name+"@") {
			return e.Node
		}
	}
	if len(all) == 0 {
		return ""
	}
	return all[0].Node
}
