package link

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"warren/metadata/base/retry"
)

// This file tests a link on demand, with calls that the peer echoes. MeasureRate estimates the link's bandwidth. ProbeLossFree and
// ProbeLossFreeUnderLoad look for packet loss on a link that may be idle. A node uses them before it returns to the cluster after it was
// declared down, and before it takes over the masters of a node with lossy links.

// callEcho is the method that returns its body unchanged.
const callEcho = "link.echo"

// rateBytes is the size of the call that measures a link.
const rateBytes = 64 << 10

// Rate is a lower and an upper bound for the bytes that a link echoes in a second. The bounds are far apart if the link is long or busy.
type Rate struct {
	Min float64
	Max float64
}

// MeasureRate measures the link to a node. Errors: those of Call.
func MeasureRate(ctx context.Context, c Caller, node string) (Rate, error) {
	var took [3]time.Duration
	for i, size := range [...]int{0, rateBytes, rateBytes} { // the first large call only lets TCP reach its speed
		began := time.Now()
		if _, err := c.Call(ctx, node, callEcho, make([]byte, size)); err != nil {
			return Rate{}, err
		}
		took[i] = time.Since(began)
	}
	// The lower bound takes the call's whole time as transfer time. The upper bound first subtracts the round trips that TCP may need for
	// that many bytes, each as long as the empty call took.
	const trips = 3 // round trips that distance alone may cost
	in := func(d time.Duration) float64 { return rateBytes / max(d, time.Millisecond).Seconds() }
	return Rate{Min: in(took[2]), Max: in(took[2] - trips*took[0])}, nil
}

// ProbeLossFree reports whether a quick series of calls to a node loses no packets. A loss shows as an uneven delay, or in the kernel's count for
// the first hop of the link's route.
func (t *Transport) ProbeLossFree(ctx context.Context, node string) bool {
	if _, err := t.Call(ctx, node, callEcho, make([]byte, trialBytes)); err != nil {
		return false
	}
	took, err := echoSeries(ctx, t, node)
	info, _ := t.Peer(node)
	// The first hop is the first node of the link's detour, or the peer itself if the link is direct.
	carrier, _, _ := strings.Cut(info.Via, carrierSeparator)
	sound, _ := t.quality(cmp.Or(carrier, node), 0)
	return err == nil && haveEvenDelays(took) && sound
}

// burstBytes is the size of the call that looks for a rate limit. A provider's limit that drops packets lets only smaller bursts through.
const burstBytes = 128 << 10

// ProbeLossFreeUnderLoad is ProbeLossFree after a burst of data in both directions, because a rate limit does not show on an idle link.
func (t *Transport) ProbeLossFreeUnderLoad(ctx context.Context, node string) bool {
	_, err := t.Call(ctx, node, callEcho, make([]byte, burstBytes))
	return err == nil && t.ProbeLossFree(ctx, node)
}

// echoSeries makes 25 empty echo calls, 10 ms apart so that each has a packet of its own, and returns their round trips.
func echoSeries(ctx context.Context, c Caller, node string) ([]time.Duration, error) {
	const pause = 10 * time.Millisecond
	took := make([]time.Duration, 25)
	calls, ctx := errgroup.WithContext(ctx)
	for i := range took {
		calls.Go(func() error {
			began := time.Now()
			_, err := c.Call(ctx, node, callEcho, nil)
			took[i] = time.Since(began)
			return err
		})
		retry.Sleep(ctx, pause)
	}
	return took, calls.Wait()
}

// haveEvenDelays says whether round trips differ by less than the 200 ms after which TCP sends a lost packet again. The slowest may exceed
// the fastest by a quarter plus 150 ms.
func haveEvenDelays(trips []time.Duration) bool {
	return slices.Max(trips) < slices.Min(trips)*5/4+150*time.Millisecond
}
