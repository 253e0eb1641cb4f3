package raftstore

import (
	"context"
	"errors"

	"warren/metadata/state"
)

// ErrDeclaredDown is the leader's refusal of a proposal that was made with WhileUp.
var ErrDeclaredDown = errors.New("the proposing node has been declared down")

type whileUpKey struct{}

// WhileUp returns a context whose proposals the leader accepts only while it counts the given node as up. Suppose that a node is cut off
// and declared down, and an operator then revokes a user's permissions. The revocation does not wait for that node. When the network
// returns, the node could still propose a command that it has authorised for that user with the old permissions.
func WhileUp(ctx context.Context, node string) context.Context {
	return context.WithValue(ctx, whileUpKey{}, node)
}

// whileUpNode returns the node that WhileUp has put into the context, or "".
func whileUpNode(ctx context.Context) string {
	node, _ := ctx.Value(whileUpKey{}).(string)
	return node
}

// proposerIsDown reports whether the leader must refuse a proposal, because it was made with WhileUp for a node that is not up.
func (s *Store) proposerIsDown(req request) bool { return req.WhileUp != "" && !s.isUp(req.WhileUp) }

// isUp reports whether the state that is applied here counts a node as up.
func (s *Store) isUp(node string) (up bool) {
	s.View(func(st *state.State) {
		n, known := st.Node(node)
		up = known && n.Status.Up()
	})
	return up
}
