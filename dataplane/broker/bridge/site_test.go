package bridge

import (
	"slices"
	"testing"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
	"warren/metadata/state"
)

func TestSiteDropsItsTagOnlyIfThePermissionsAllowThePlainNameAlone(t *testing.T) {
	const plain, tagged = "rabbit@a", "rabbit@a~0123abcd"
	for _, c := range []struct {
		allowed []string
		want    string
	}{{[]string{plain, tagged}, tagged}, {[]string{plain}, plain}, {nil, tagged}} {
		s := NewSite(&state.Parameter{Site: tagged}, plain)
		err := s.Declare(DiscardProgress(), func(site string) error {
			if slices.Contains(c.allowed, site) {
				return nil
			}
			return codec.RemoteError(door.AccessRefused, "ACCESS_REFUSED")
		})
		if s.Name() != c.want || (err == nil) != (c.allowed != nil) {
			t.Errorf("if %q are allowed, the site is %q (%v)", c.allowed, s.Name(), err)
		}
	}
}
