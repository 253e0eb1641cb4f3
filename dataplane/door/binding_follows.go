package door

import "context"

type bindingFollowsKey struct{}

// BindingFollows returns a context for the declaration of a queue of which no client is told before it is bound. That
// declaration does not wait until the other nodes know the queue, since the binding waits for both.
func BindingFollows(ctx context.Context) context.Context {
	return context.WithValue(ctx, bindingFollowsKey{}, true)
}

// HasBindingFollowing reports whether a context is from BindingFollows.
func HasBindingFollowing(ctx context.Context) bool { return ctx.Value(bindingFollowsKey{}) != nil }
