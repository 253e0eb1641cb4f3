package kubernetes

import (
	"context"
	"errors"
	"net"
	"time"

	"warren/metadata/base/retry"
)

const (
	lookupInterval = 2 * time.Second
	// denialsNeeded is the number of "not found" answers in a row that prove a deletion. A DNS server that has just started gives that
	// answer even for names that exist.
	denialsNeeded = 5
)

// AwaitDeletion returns true when DNS says that a service no longer exists, and false when ctx ends. A server that fails
// or does not answer proves nothing. service is a full name.
func AwaitDeletion(ctx context.Context, service string, lookup func(context.Context, string) ([]string, error)) bool {
	for denials := 0; denials < denialsNeeded; {
		if !retry.Sleep(ctx, lookupInterval) {
			return false
		}
		_, err := lookup(ctx, service+".")
		if failure, ok := errors.AsType[*net.DNSError](err); ok && failure.IsNotFound {
			denials++
		} else {
			denials = 0
		}
	}
	return true
}
