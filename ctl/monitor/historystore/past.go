package historystore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/history"
	"warren/ctl/admin/series"
)

// Limits of what a node keeps.
const (
	SeriesBytes = 64 << 20
	MostEvents  = 10_000
)

const (
	eventsAtOnce = 1000
	callTimeout  = 10 * time.Second
)

// Past is one node's copy. Fetch is for one goroutine at a time; all else may be used from any.
type Past struct {
	Series *series.Store
	Events *history.Log

	cursors map[string]history.Cursor // by peer
}

// New makes the Past of a node whose run begins now.
func New(node string, now time.Time, kinds map[string]series.Kind) *Past {
	return &Past{
		Series: series.New(series.PartID{Node: node, Began: now.UnixMilli()}, kinds, SeriesBytes),
		Events: history.New(MostEvents, now.UnixNano()), cursors: map[string]history.Cursor{},
	}
}

// Handlers answer the Fetch of other nodes.
func (p *Past) Handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleQuery(admin.OfferPast, func(_ context.Context, has admin.PastHeld) (admin.PastOffer, error) {
			return admin.PastOffer{Series: p.Series.Offers(has.Series), Events: p.Events.News(has.Events, eventsAtOnce)}, nil
		}),
		admin.HandleQuery(admin.SeriesPage, func(_ context.Context, q series.PageQuery) ([]series.News, error) {
			news, ok := p.Series.Page(q)
			if !ok {
				return nil, admin.Errorf(admin.CodeNotFound, "the samples of %s are not kept any more", q.Part.Node)
			}
			return news, nil
		}),
	}
}

// Fetch takes what a peer has and this node lacks. That includes the peer's copies of what others have recorded.
func (p *Past) Fetch(ctx context.Context, name string, peer admin.Node) error {
	offer, err := ask(ctx, admin.OfferPast, peer, admin.PastHeld{Series: p.Series.Holdings(), Events: p.cursors[name]})
	if err != nil {
		return fmt.Errorf("ask %s what it has recorded: %w", name, err)
	}
	p.Events.Add(offer.Events.Events...)
	p.cursors[name] = offer.Events.Next
	for _, o := range offer.Series {
		err = errors.Join(err, p.fetchPart(ctx, peer, o))
	}
	return err
}

func (p *Past) fetchPart(ctx context.Context, peer admin.Node, o series.Offer) error {
	for page := range o.Pages {
		news, err := ask(ctx, admin.SeriesPage, peer, series.PageQuery{Holding: o.Holding, Page: page, Pages: o.Pages})
		if err == nil {
			err = p.Series.TakePage(o.Part, news)
		}
		if err != nil {
			return fmt.Errorf("copy the samples of %s: %w", o.Part.Node, err)
		}
	}
	p.Series.Take(o)
	return nil
}

func ask[Q, A any](ctx context.Context, query admin.Query[Q, A], peer admin.Node, q Q) (A, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return query.Ask(ctx, peer, q)
}
