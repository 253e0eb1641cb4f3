package door

import "context"

type bindingFollowsKey struct{}

// BindingFollows returns a context for declaring a queue that will be bound before any client learns of it. Such a declaration need not
// wait until the other nodes know the queue, because the binding waits until they know both.
func BindingFollows(ctx context.Context) context.Context {
	return context.WithValue(ctx, bindingFollowsKey{}, true)
}

// HasBindingFollowing reports whether a context is from BindingFollows.
func HasBindingFollowing(ctx context.Context) bool { return ctx.Value(bindingFollowsKey{}) != nil }
