package link

import (
	"context"
	"errors"
	"testing"
)

// loopback runs a handler as Transport.Call does for the own node.
type loopback struct{ h CallHandler }

func (l loopback) Call(ctx context.Context, _, _ string, body []byte) ([]byte, error) {
	return l.h(ctx, PeerID{Node: "rabbit@a"}, body)
}

func TestAsk(t *testing.T) {
	ctx := context.Background()
	refused := errors.New("no")
	half := loopback{TypedHandler(func(_ context.Context, n int) (int, error) {
		if n%2 != 0 {
			return 0, refused
		}
		return n / 2, nil
	})}
	if got, err := Ask[int](ctx, half, "rabbit@a", "half", 8); got != 4 || err != nil {
		t.Errorf("half of 8: %d, %v", got, err)
	}
	if _, err := Ask[int](ctx, half, "rabbit@a", "half", 7); !errors.Is(err, refused) {
		t.Errorf("half of 7: %v", err)
	}
	if _, err := Ask[int](ctx, half, "rabbit@a", "half", "a word"); err == nil {
		t.Error("a question of another type is answered")
	}
	if _, err := Ask[[]string](ctx, half, "rabbit@a", "half", 8); err == nil {
		t.Error("an answer of another type is read")
	}
	if _, err := Ask[int](ctx, loopback{func(context.Context, PeerID, []byte) ([]byte, error) { return []byte{0xc1}, nil }}, "b", "m", 1); !errors.Is(err, ErrMalformed) {
		t.Errorf("a malformed answer: %v", err)
	}
}
