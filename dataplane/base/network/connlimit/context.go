package connlimit

import "context"

type placeKey struct{}

// WithPlace returns a context that carries a connection's place, its slot in the listener's limit, to the connection's requests.
func WithPlace(ctx context.Context, p *Place) context.Context {
	return context.WithValue(ctx, placeKey{}, p)
}

// From returns the place that WithPlace has put into ctx, or nil.
func From(ctx context.Context) *Place {
	p, _ := ctx.Value(placeKey{}).(*Place)
	return p
}

// Lend allows the request's connection to be closed in favour of a new one, until keep is called. A request calls it while it waits for its
// client or for its turn, so that waiting requests cannot keep others from connecting.
func Lend(ctx context.Context) (keep func()) {
	p := From(ctx)
	if p == nil {
		return func() {}
	}
	p.Offer()
	return p.Keep
}
