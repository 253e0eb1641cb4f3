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

// The limits of a node's history: the bytes of samples, and the number of events.
const (
	SeriesBytes = 64 << 20
	MaxEvents   = 10_000
)

const (
	eventsAtOnce = 1000
	callTimeout  = 10 * time.Second
)

// Store is one node's copy of the cluster's history: the samples for the console's charts, and the events. Only one goroutine at a time may
// call Fetch; everything else is safe for concurrent use.
type Store struct {
	Series *series.Store
	Events *history.Log

	cursors map[string]history.Cursor // how far each peer's events have been fetched
}

// New returns the empty Store of a node that starts at now.
func New(node string, now time.Time, kinds map[string]series.Kind) *Store {
	return &Store{
		Series: series.New(series.PartID{Node: node, Began: now.UnixMilli()}, kinds, SeriesBytes),
		Events: history.New(MaxEvents, now.UnixNano()), cursors: map[string]history.Cursor{},
	}
}

// Handlers returns the handlers for the requests that Fetch sends from other nodes.
func (p *Store) Handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleQuery(admin.OfferHistory, func(_ context.Context, has admin.HistoryCursors) (admin.HistoryOffer, error) {
			return admin.HistoryOffer{Series: p.Series.Offers(has.Series), Events: p.Events.EventsAfter(has.Events, eventsAtOnce)}, nil
		}),
		admin.HandleQuery(admin.SeriesPage, func(_ context.Context, q series.PageQuery) ([]series.LogUpdate, error) {
			news, ok := p.Series.Page(q)
			if !ok {
				return nil, admin.Errorf(admin.CodeNotFound, "the samples of %s are not kept any more", q.Part.Node)
			}
			return news, nil
		}),
	}
}

// Fetch copies the events and samples that a peer has and this node lacks, including those that the peer has copied from other nodes.
func (p *Store) Fetch(ctx context.Context, name string, peer admin.Node) error {
	offer, err := ask(ctx, admin.OfferHistory, peer, admin.HistoryCursors{Series: p.Series.Cursors(), Events: p.cursors[name]})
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

// fetchPart copies, page by page, the samples that a peer offers of one part. A part is what one node has recorded during one run.
func (p *Store) fetchPart(ctx context.Context, peer admin.Node, o series.Offer) error {
	for page := range o.Pages {
		news, err := ask(ctx, admin.SeriesPage, peer, series.PageQuery{PartCursor: o.PartCursor, Page: page, Pages: o.Pages})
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
