package link

import (
	"context"
	"sync"
	"time"

	"warren/retry"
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

// raceIsDue is for the goroutine that searches.
func (p *peer) raceIsDue(r *route) bool {
	return r.via == "" && time.Since(p.raced) > racePause
}

// race returns a detour that carries a block of bytes much faster than the direct route does.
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
