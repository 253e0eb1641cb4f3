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

// The kinds of questions about membership. A connection of link.ProtoMembers carries one question and one answer, each a msgpack map. It
// serves nodes that may have no link, because they are forming a cluster, want to be admitted, or may have been forgotten.
const (
	askStanding = "standing" // How far has the receiver got in forming or joining a cluster?
	askEnter    = "enter"    // Admit Node, which is empty.
	askKnows    = "knows"    // Is Node a member?
	askLeave    = "leave"    // Remove Node, which is not up.
	askNewest   = "newest"   // Which is the newest incarnation of Node that the receiver knows to have been proposed?

	askTimeout = 10 * time.Second
	maxMessage = 64 << 10 // bytes
)

type question struct {
	Kind string `msgpack:"kind"`
	Node string `msgpack:"node"`
	Addr string `msgpack:"addr"`
	// Incarnation is that of the asking process, in a question of the kind askNewest.
	Incarnation uint64 `msgpack:"incarnation,omitempty"`
	// Current asks the receiver to catch up with its leader first.
	Current bool `msgpack:"current,omitempty"`
}

type answer struct {
	JoinState uint8    `msgpack:"standing"` // a raftstore.JoinState, for askStanding
	Cluster   string   `msgpack:"cluster"`
	Members   []string `msgpack:"members"` // see raftstore.JoinStatus
	Known     bool     `msgpack:"known"`   // the answer to askKnows
	Newest    uint64   `msgpack:"newest"`  // the answer to askNewest
	Excluded  bool     `msgpack:"shunned"` // the cluster was recovered without the node that asks
	Error     string   `msgpack:"error"`
	Behind    bool     `msgpack:"behind,omitempty"` // the receiver could not catch up with its leader
	Runs      bool     `msgpack:"runs,omitempty"`   // the receiver is linked to the incarnation Newest
}

// Dialer connects to other nodes; see link.Transport.
type Dialer interface {
	Dial(ctx context.Context, addr string, proto link.Proto) (net.Conn, error)
}

// ask sends a question to the node at addr. A refusal in the answer is returned as an error.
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

// AskIsMember asks the node at addr whether its cluster has a member called node.
func AskIsMember(ctx context.Context, links Dialer, addr, node string) (bool, error) {
	a, err := ask(ctx, links, addr, question{Kind: askKnows, Node: node})
	return a.Known, err
}

// Enter asks the node at addr to admit node, which is empty and listens at the address own, to its cluster. It returns that cluster's ID.
func Enter(ctx context.Context, links Dialer, addr, node, own string) (cluster string, err error) {
	a, err := ask(ctx, links, addr, question{Kind: askEnter, Node: node, Addr: own})
	return a.Cluster, err
}

// QueryJoinState asks the node at addr how far it has got in forming or joining a cluster. own is the name of the asking node.
func QueryJoinState(ctx context.Context, links Dialer, addr, own string) (raftstore.JoinStatus, error) {
	a, err := ask(ctx, links, addr, question{Kind: askStanding, Node: own})
	return raftstore.JoinStatus{JoinState: raftstore.JoinState(a.JoinState), Cluster: a.Cluster, Members: a.Members}, err
}

// Leave asks the node at addr to remove node, which is not up, from its cluster.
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
