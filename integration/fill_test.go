//go:build soak || compare

package integration

import (
	"context"
	"errors"
	"fmt"

	"warren/bench/wire"
)

// fillFast publishes persistent messages of size bytes with a client that costs little processor time.
func fillFast(ctx context.Context, uri, queue string, size, messages int) error {
	const window = 5000 // unconfirmed publishes
	conn, err := wire.Dial(ctx, uri)
	if err != nil {
		return err
	}
	defer conn.Close()
	err = conn.Confirm()
	template := conn.Template(queue, size, true)
	for sent, confirmed := 0, 0; err == nil && confirmed < messages; {
		if sent-confirmed <= window/2 {
			for ; sent < min(messages, confirmed+window); sent++ {
				conn.Publish(template, nil)
			}
			err = conn.Flush()
		}
		e, readErr := conn.Next()
		if err = errors.Join(err, readErr); err == nil && e.Kind != wire.Ack {
			err = fmt.Errorf("publish %d was not confirmed", e.Tag)
		}
		confirmed = max(confirmed, int(e.Tag)) // one queue confirms in order
	}
	return err
}
