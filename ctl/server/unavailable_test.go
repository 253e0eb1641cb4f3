package server

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"warren/ctl/admin"
)

// The end of an incarnation cancels what its node was asked for.
func TestCancelledRequestCanBeRepeated(t *testing.T) {
	var refused *admin.Error
	if err := refusal(fmt.Errorf("catch up: %w", context.Canceled)); !errors.As(err, &refused) || refused.Code != admin.CodeUnavailable {
		t.Errorf("got %#v", err)
	}
}
