package bridge

import (
	"context"
	"errors"
)

var errRedefined = errors.New("the shovel or link has been defined anew")

// Guard makes MayRemove and DeleteQueue on c fail once the definition of the job (a shovel or federation link) has been edited. A clean-up
// can be delayed by a slow source or a silent node, and by then a new definition may use the queue again on another node.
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

// MayRemove returns an error if the check that Dialer.Guard has installed forbids removals. Call it just before an
// unbinding; DeleteQueue calls it by itself.
func (c *Connection) MayRemove() error {
	if c.guard == nil {
		return nil
	}
	return c.guard()
}
