package link

import (
	"context"
	"sync"
	"time"

	"warren/metadata/base/retry"
)

// A link that is too narrow is never silent, but its pings wait behind the other bytes. A busy or distant peer looks the
// same, so the routes race on connections of their own.
const (
	congestedAfter = time.Second
	// racePause keeps the races from burdening a node whose links are all narrow.
	racePause = 10 * time.Second
	// A detour has to be raceFactor times as quick as the direct route, and by raceLead.
	raceFactor = 4
	raceLead   = 500 * time.Millisecond
)

// raceIsDue reports whether the route is direct and has not been compared with the detours for racePause. Only the goroutine that has set
// peer.searching may call it.
func (p *peer) raceIsDue(r *route) bool {
	return r.via == "" && time.Since(p.raced) > racePause
}

// race sends a block of bytes over the direct route and all detours at once. It returns the quickest detour if the direct route is still not done
// after raceFactor times that detour's time, plus raceLead.
func (p *peer) race(direct *route) (via string, found bool) {
	p.raced = time.Now()
	var racing sync.WaitGroup
	defer racing.Wait()
	ctx, cancel := context.WithCancel(direct.ctx)
	defer cancel()
	routes := p.detours(ctx)
	if len(routes) == 0 {
		return "", false
	}
	began, arrived := time.Now(), make(chan string, len(routes))
	racing.Go(func() {
		if p.carries(ctx, "") {
			cancel()
		}
	})
	for _, via := range routes {
		racing.Go(func() {
			if p.carries(ctx, via) {
				arrived <- via
			}
		})
	}
	select {
	case via = <-arrived:
		return via, retry.Sleep(ctx, (raceFactor-1)*time.Since(began)+raceLead)
	case <-time.After(searchTimeout):
	case <-ctx.Done():
	}
	return "", false
}

// carries echoes rateBytes over a new connection on a route, and reports whether all of them came back. The caller measures the time.
func (p *peer) carries(ctx context.Context, via string) bool {
	conn, err := p.openEcho(ctx, via)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	block := make([]byte, 2*trialBytes) // the sockets hold that much while nobody reads
	for range rateBytes / len(block) {
		if echo(conn, block) != nil {
			return false
		}
	}
	return true
}
