package node

import (
	"context"
	"errors"
	"syscall"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/broker/storage"
)

// proofTimeout is longer than a node waits for its own disk.
const proofTimeout = 5 * time.Second

// diskFault answers admin.DiskFault.
func (a *adapter) diskFault(ctx context.Context, _ admin.None) (admin.Fault, error) {
	err := a.n.ProveDisk(ctx)
	if err == nil || ctx.Err() != nil {
		return admin.Fault{}, ctx.Err()
	}
	return admin.Fault{Text: withoutPaths(err)}, nil
}

// diskFaultOf has any member try its disk now, and says why it cannot write; "" if it can. One of an older
// version has not tried.
func (a *adapter) diskFaultOf(ctx context.Context, name string) (why string, tried bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, proofTimeout)
	defer cancel()
	fault, err := admin.DiskFault.Ask(ctx, a.member(name), admin.None{})
	if admin.CodeOf(err) == admin.CodeUnsupported {
		return "", false, nil
	}
	return fault.Text, true, err
}

// withoutPaths is the text of a disk's error for those who have not logged in.
func withoutPaths(err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	if errors.Is(err, storage.ErrSlow) {
		return err.Error()
	}
	return "a write has failed"
}
