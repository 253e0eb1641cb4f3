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

// This file finds the address and the credentials with which a tool reaches a node. The registry is the record of the nodes that this user
// runs on this machine.

// place is the result of looking for a node: its address, and the registry entry that supplies the cookie and the TLS files.
type place struct {
	address string
	entry   locate.Entry // the node's own entry, or that of a member of its cluster
	known   bool         // whether entry is set
	// guessed means that another node may be at the address, so the node's name must be verified before any other request.
	guessed bool
	notes   []string // how the address was found, if it was not simply registered
}

// How many local nodes find asks for an address, and how long it waits for each.
const (
	maxNodesAsked = 3
	askLimit      = time.Second
)

// running returns the entry of a node that this user runs on this machine, from a registry or else from the node's data directory. The
// errors are those of Registry.Find. The entry of a process that has ended does not count, because anybody may listen at its address now.
func (d Dialer) running(node string) (locate.Entry, error) {
	entry, notFound := d.Registry.Find(node)
	if notFound == nil {
		return entry, nil
	}
	if earlier, err := d.LoggedOut.Find(node); err == nil {
		return earlier, nil
	}
	if d.DataDir == nil {
		return entry, notFound
	}
	dir, err := d.DataDir(node)
	if err != nil {
		return entry, notFound
	}
	if stored, ok := locate.StoredEntry(dir, node); ok && stored.Process.Alive() {
		return stored, nil
	}
	return entry, notFound
}

// find looks for a node in this order: at the address that the user named, in the registry, in its data directory, at the address that it
// had before its process ended, by asking this user's other nodes, and finally at the default port of its host.
func (d Dialer) find(ctx context.Context, t Target) (p place, err error) {
	entry, err := d.running(t.Node)
	switch {
	case err == nil:
		p.entry, p.known, p.address = entry, true, entry.Address
	// An unreadable registry is an error, unless the user has given both an address and a cookie file. Unnamed means that the user gave
	// only an address.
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
		if i == maxNodesAsked {
			break
		}
		if info, ok := d.ask(ctx, t, other); ok {
			p.address, p.entry, p.known = info.Address, other, true
			p.notes = append(p.notes, fmt.Sprintf("%s knows it at %s, and says that it is %s", other.Node, info.Address, info.Status))
			return p, nil
		}
	}
	p.address = locate.DefaultAddress(t.Node)
	if other := d.similarNode(t.Node); other != "" {
		p.notes = append(p.notes, "did you mean -n "+other+"?")
	}
	p.notes = append(p.notes, "no address of node "+t.Node+" is known; the default is "+p.address)
	return p, nil
}

// ask asks another local node whether t is a member of its cluster, and at which address.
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

// connect opens a connection to p, with the cookie and the TLS files that t names, or else those of p. It also returns the cookie's source,
// for error messages.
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

// wrongNodeError reports that a different node answered at a guessed address.
type wrongNodeError struct{ address, node string }

// Error implements error.
func (e *wrongNodeError) Error() string {
	return fmt.Sprintf("the node at %s is %s; did you mean -n %[2]s?", e.address, e.node)
}

// Dial finds the node t and connects to it. At a guessed address, it verifies the node's name. It returns an *unreachableError, or the
// error of ctx.
func (d Dialer) Dial(ctx context.Context, t Target) (Client, error) {
	p, err := d.find(ctx, t)
	if err != nil {
		return nil, &unreachableError{Node: t.label(), Reasons: []string{err.Error()}, Err: err}
	}
	c, cookieFile, err := d.connect(ctx, t, p)
	if err == nil && p.guessed {
		var status admin.NodeStatus
		if status, err = admin.Status.Ask(ctx, c, admin.None{}); err == nil && status.Name != t.Node {
			err = &wrongNodeError{p.address, status.Name}
		}
		if err != nil {
			_ = c.Close() // the connection is discarded
		}
	}
	switch dial := (*dialError)(nil); {
	case err == nil:
		return c, nil
	case ctx.Err() != nil:
		return nil, fmt.Errorf("connect to %s: %w", t.label(), ctx.Err())
	case errors.As(err, &dial):
		return nil, &unreachableError{Node: t.label(), Reasons: append(p.notes, explainDialError(err, p.address, cookieFile)...), Err: err}
	}
	return nil, &unreachableError{Node: t.label(), Reasons: append(p.notes, err.Error()), Err: err}
}

// notRegistered returns a note that the node is not registered, with the names of the nodes that are.
func (d Dialer) notRegistered(node string) []string {
	var others []string
	for _, e := range d.Registry.List() {
		others = append(others, e.Node)
	}
	return []string{fmt.Sprintf("node %s is not registered as running on this machine (other nodes of this user: [%s])",
		node, strings.Join(others, ","))}
}

// similarNode returns the local node that the user may have meant: one with the same name before the @, or else the first. It returns "" if there
// is none.
func (d Dialer) similarNode(node string) string {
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
