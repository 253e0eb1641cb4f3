package membership

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"warren/dataplane/link"
	"warren/metadata/raftstore"
)

// One question and one answer on a connection of link.ProtoMembers, each a msgpack map. It is for nodes that need not be
// linked: they form a cluster, want to be let in, or may have been forgotten.
const (
	askStanding = "standing" // how far is the other with its cluster
	askEnter    = "enter"    // let Node, which is empty, in
	askKnows    = "knows"    // is Node a member
	askLeave    = "leave"    // take Node, which is not up, out
	askNewest   = "newest"   // the newest incarnation of Node that was proposed, as far as the other knows

	askTimeout = 10 * time.Second
	maxMessage = 64 << 10 // bytes
)

type question struct {
	Kind string `msgpack:"kind"`
	Node string `msgpack:"node"`
	Addr string `msgpack:"addr"`
	// Incarnation is that of the process which asks about its disk.
	Incarnation uint64 `msgpack:"incarnation,omitempty"`
	// Current asks the other to catch up with its leader first.
	Current bool `msgpack:"current,omitempty"`
}

type answer struct {
	Standing uint8    `msgpack:"standing"`
	Cluster  string   `msgpack:"cluster"`
	Members  []string `msgpack:"members"` // see raftstore.Answer
	Known    bool     `msgpack:"known"`
	Newest   uint64   `msgpack:"newest"`
	Shunned  bool     `msgpack:"shunned"` // the cluster was recovered without the node that asks
	Error    string   `msgpack:"error"`
	Behind   bool     `msgpack:"behind,omitempty"` // the other could not catch up
	Runs     bool     `msgpack:"runs,omitempty"`   // the other is linked to the incarnation Newest
}

// Dialer connects to other nodes; see link.Transport.
type Dialer interface {
	Dial(ctx context.Context, addr string, proto link.Proto) (net.Conn, error)
}

// ask asks the node at addr; a refusal there is an error here.
func ask(ctx context.Context, links Dialer, addr string, q question) (a answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	conn, err := links.Dial(ctx, addr, link.ProtoMembers)
	if err != nil {
		return a, fmt.Errorf("ask the node at %s: %w", addr, err)
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	if err := msgpack.NewEncoder(conn).Encode(&q); err != nil {
		return a, fmt.Errorf("ask the node at %s: %w", addr, err)
	}
	if err := msgpack.NewDecoder(io.LimitReader(conn, maxMessage)).Decode(&a); err != nil {
		return a, fmt.Errorf("read the answer of the node at %s: %w", addr, err)
	}
	if a.Error != "" {
		return a, fmt.Errorf("the node at %s: %s", addr, a.Error)
	}
	return a, nil
}

// Knows asks the node at addr whether its cluster has a member called node.
func Knows(ctx context.Context, links Dialer, addr, node string) (bool, error) {
	a, err := ask(ctx, links, addr, question{Kind: askKnows, Node: node})
	return a.Known, err
}

// Enter has the node at addr let a node, which is empty and listens at own, into its cluster, and returns that cluster's id.
func Enter(ctx context.Context, links Dialer, addr, node, own string) (cluster string, err error) {
	a, err := ask(ctx, links, addr, question{Kind: askEnter, Node: node, Addr: own})
	return a.Cluster, err
}

// Standing asks the node at addr how far it is with its cluster.
func Standing(ctx context.Context, links Dialer, addr, own string) (raftstore.Answer, error) {
	a, err := ask(ctx, links, addr, question{Kind: askStanding, Node: own})
	return raftstore.Answer{Standing: raftstore.Standing(a.Standing), Cluster: a.Cluster, Members: a.Members}, err
}

// Leave has the node at addr take a node, which is not up, out of its cluster.
func Leave(ctx context.Context, links Dialer, addr, node string) error {
	_, err := ask(ctx, links, addr, question{Kind: askLeave, Node: node})
	return err
}

// serve answers the one question of a connection.
func serve(conn net.Conn, log *slog.Logger, reply func(context.Context, question) (answer, error)) {
	defer conn.Close()
	deadline := time.Now().Add(askTimeout)
	if err := conn.SetDeadline(deadline); err != nil {
		return
	}
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	var q question
	if err := msgpack.NewDecoder(io.LimitReader(conn, maxMessage)).Decode(&q); err != nil {
		log.Debug("cannot read a membership request", "error", err)
		return
	}
	a, err := reply(ctx, q)
	if err != nil {
		a.Error = err.Error()
	}
	if err := msgpack.NewEncoder(conn).Encode(&a); err != nil {
		log.Debug("could not answer a membership request", "error", err)
	}
}
