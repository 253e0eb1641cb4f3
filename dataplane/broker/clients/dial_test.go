package clients

import (
	"strings"
	"testing"
)

func TestDialWithoutAPasswordNamesTheCure(t *testing.T) {
	r := newRig(t)
	r.start()
	if _, err := r.server.Dial(t.Context(), "guest", ""); err == nil || !strings.Contains(err.Error(), "add the password") {
		t.Errorf("got %v", err)
	}
}
