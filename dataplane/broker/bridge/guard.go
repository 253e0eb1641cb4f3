package bridge

import (
	"context"
	"errors"
)

var errRedefined = errors.New("the shovel or link has been defined anew")

// Guard lets a connection that cleans up remove something only while the definition is not edited. Since the decision to clean up, the source
// may have been slow or this node silent, and another node may use the queue again.
func (d Dialer) Guard(ctx context.Context, c *Connection, edited func() bool) {
	c.guard = func() error {
		if d.CatchUp != nil {
			if err := d.CatchUp(ctx); err != nil {
				return err
			}
		}
		if edited() {
			return errRedefined
		}
		return nil
	}
}

// MayRemove asks the guard. It comes just before an unbinding; DeleteQueue calls it by itself.
func (c *Connection) MayRemove() error {
	if c.guard == nil {
		return nil
	}
	return c.guard()
}
