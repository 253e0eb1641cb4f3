package link

import (
	"context"
	"fmt"
	"math"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

// stingy is a connection whose kernel takes at most so many bytes without waiting.
type stingy struct {
	net.Conn
	most  int
	tries *atomic.Int64
}

func (c stingy) TryWrite(b []byte) int {
	c.tries.Add(1)
	n, _ := c.Write(b[:min(len(b), c.most)])
	return n
}

// Frames arrive whole and in order, whether their sender writes all of them, a part, or nothing.
func TestSenderWritesWhatTheKernelTakes(t *testing.T) {
	for _, encryption := range []Encryption{EncryptNever, EncryptAlways} {
		for _, most := range []int{0, 7, math.MaxInt} {
			t.Run(fmt.Sprint(encryption, "/", most), func(t *testing.T) {
				var tries atomic.Int64
				a := end{encryption: encryption}.start(t, "a@h", func(cfg *Config) {
					cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
						c, err := tcp(ctx, network, addr)
						return stingy{c, most, &tries}, err
					}
				})
				b := end{encryption: encryption}.start(t, "b@h", nil)
				connect(a, b)
				a.rec.waitUps(t, 1)
				want := []string{"up a@h/1"}
				for tries.Load() < 10 && len(want) < 10_000 {
					var body []byte
					for range 2 { // the second one comes while the rest of the first waits
						body = fmt.Appendf(nil, "frame number %d", len(want))
						if _, err := a.Queue(a.rec.link(0), Flow{Queue: 1}, testKind, body); err != nil {
							t.Fatal(err)
						}
						a.FlushNow(a.rec.link(0))
						want = append(want, "frame "+string(body))
					}
					b.waitFrame(t, body)
				}
				if got := b.rec.all(); tries.Load() < 10 || !slices.Equal(got, want) {
					t.Errorf("after %d writes of the sender: got %q, want %q", tries.Load(), got, want)
				}
			})
		}
	}
}

// A frame that nobody waits for leaves without company, too, and not only the first time.
func TestLazyFrameLeavesAlone(t *testing.T) {
	a, b := pair(t, func(cfg *Config) { cfg.Keepalive, cfg.Timeout = time.Hour, 3*time.Hour })
	for _, body := range []string{"first", "second"} {
		if _, err := a.Queue(a.rec.link(0), Flow{Queue: 1}, testKind, []byte(body)); err != nil {
			t.Fatal(err)
		}
		a.FlushSoon(a.rec.link(0))
		b.waitFrame(t, []byte(body))
	}
}
