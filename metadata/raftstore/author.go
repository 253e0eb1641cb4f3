package raftstore

import "context"

type authorKey struct{}

// WithAuthor returns a context whose proposals name a user as their author, so that every node can say who has made a change.
func WithAuthor(ctx context.Context, user string) context.Context {
	return context.WithValue(ctx, authorKey{}, user)
}

// Author returns the user that WithAuthor has put into the context, or "".
func Author(ctx context.Context) string {
	user, _ := ctx.Value(authorKey{}).(string)
	return user
}
