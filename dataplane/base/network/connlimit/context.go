package connlimit

import "context"

type placeKey struct{}

// WithSlot returns a context that carries a connection's slot in the listener's limit to the connection's requests.
func WithSlot(ctx context.Context, p *Slot) context.Context {
	return context.WithValue(ctx, placeKey{}, p)
}

// SlotFrom returns the slot that WithSlot has put into ctx, or nil.
func SlotFrom(ctx context.Context) *Slot {
	p, _ := ctx.Value(placeKey{}).(*Slot)
	return p
}

// AllowEviction allows the request's connection to be closed in favour of a new one, until keep is called. A request calls it while it waits for its
// client or for its turn, so that waiting requests cannot keep others from connecting.
func AllowEviction(ctx context.Context) (keep func()) {
	p := SlotFrom(ctx)
	if p == nil {
		return func() {}
	}
	p.MarkIdle()
	return p.MarkBusy
}
