package door

import "context"

type bindingFollowsKey struct{}

// BindingFollows returns a context for declaring a queue that is bound before any client is told of it. Such a declaration need
// not wait until the other nodes know the queue, since the binding waits for both.
func BindingFollows(ctx context.Context) context.Context {
	return context.WithValue(ctx, bindingFollowsKey{}, true)
}

// HasBindingFollowing reports whether a context is from BindingFollows.
func HasBindingFollowing(ctx context.Context) bool { return ctx.Value(bindingFollowsKey{}) != nil }
