package link

import (
	"context"
	"sync"
	"time"

	"warren/metadata/base/retry"
)

// A link with too little bandwidth is never silent, but its pings wait behind the other bytes. A busy or distant peer looks the same. To
// tell these cases apart, the direct route and the detours through other nodes race: each echoes a block of bytes on a connection of its
// own. congestedAfter is the extra delay of a ping that starts such a race.
const (
	congestedAfter = time.Second
	// racePause is the minimum time between races, so that they do not burden a node whose links are all slow.
	racePause = 10 * time.Second
	// A detour wins only if the direct route takes raceFactor times as long, plus raceLead.
	raceFactor = 4
	raceLead   = 500 * time.Millisecond
)

// raceIsDue reports whether the route is direct and has not been compared with the detours for racePause. Only the goroutine that has set
// peer.searching may call it.
func (p *peer) raceIsDue(r *route) bool {
	return r.via == "" && time.Since(p.lastRace) > racePause // via is empty for the direct route
}

// raceRoutes sends a block of bytes over the direct route and all detours at once. It returns the quickest detour if the direct route is still not done
// after raceFactor times that detour's time, plus raceLead.
func (p *peer) raceRoutes(direct *route) (via string, found bool) {
	p.lastRace = time.Now()
	var racing sync.WaitGroup
	defer racing.Wait()
	ctx, cancel := context.WithCancel(direct.ctx)
	defer cancel()
	routes := p.candidateDetours(ctx)
	if len(routes) == 0 {
		return "", false
	}
	began, arrived := time.Now(), make(chan string, len(routes))
	racing.Go(func() {
		if p.echoesBlock(ctx, "") {
			cancel()
		}
	})
	for _, via := range routes {
		racing.Go(func() {
			if p.echoesBlock(ctx, via) {
				arrived <- via
			}
		})
	}
	select {
	case via = <-arrived:
		// The direct route cancels ctx when it finishes. So the detour wins only if this sleep, the rest of the direct route's allowance,
		// runs to its end.
		return via, retry.Sleep(ctx, (raceFactor-1)*time.Since(began)+raceLead)
	case <-time.After(searchTimeout):
	case <-ctx.Done():
	}
	return "", false
}

// echoesBlock echoes rateBytes over a new connection on a route, and reports whether all of them came back. The caller measures the time.
func (p *peer) echoesBlock(ctx context.Context, via string) bool {
	conn, err := p.openEcho(ctx, via)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	block := make([]byte, 2*trialBytes) // small enough for the sockets to buffer while echo is not reading yet
	for range rateBytes / len(block) {
		if echo(conn, block) != nil {
			return false
		}
	}
	return true
}
