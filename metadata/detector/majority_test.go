package detector

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// told is node a, to which the first end of each link has said that it is lossy (a~b) or otherwise unsound (a/b).
func told(voters []string, links string) *core {
	c := newCore("a", 1, DefaultTiming(), 0)
	for _, v := range voters {
		h := heartbeat{Incarnation: 1, Seq: 1}
		for _, l := range strings.Fields(links) {
			if l[:1] == v {
				h.DegradedLinks = append(h.DegradedLinks, l[2:])
				if l[1] == '~' {
					h.Lossy = append(h.Lossy, l[2:])
				}
			}
		}
		if v == c.self {
			c.unsound, c.lossy = h.DegradedLinks, h.Lossy
		} else {
			c.handleHeartbeat(0, v, h)
		}
	}
	return c
}

func TestOutsiders(t *testing.T) {
	for _, tc := range []struct {
		voters, links string
		want          map[string]bool
	}{
		{"abc", "", nil},
		{"abc", "a~c", nil},
		{"abc", "c~a c~b", map[string]bool{"c": true}},
		{"abc", "a/c b~c", map[string]bool{"c": true}},
		{"abc", "a~b a~c b~c", nil},
		{"abc", "a/b a~c", nil},
		{"abcde", "d/a d/b d/c e~a e~b e~c", map[string]bool{"d": false, "e": true}},
		{"abcde", "e~a e~b", nil},
	} {
		voters := strings.Split(tc.voters, "")
		c := told(voters, tc.links)
		if got := c.outsiders(0, voters); !maps.Equal(got, tc.want) {
			t.Errorf("%+v: the outsiders are %v", tc, got)
		}
	}
}

func TestLossyNodeIsDistrustedForLongerAfterEachRelapse(t *testing.T) {
	c := told(abc, "c~a c~b")
	c.noteOutsiders(0, abc)
	if got := c.distrusted(0); len(got) > 0 {
		t.Errorf("%v are distrusted after a single tick", got)
	}
	c.noteOutsiders(0, abc)
	if got := c.distrusted(distrustMin - 1); !slices.Equal(got, []string{"c"}) || len(c.distrusted(distrustMin)) > 0 {
		t.Errorf("%v are distrusted, want c for %v", got, distrustMin)
	}
	d := c.distrust["c"]
	for _, step := range []struct{ at, span time.Duration }{
		{time.Second, time.Minute}, {2 * time.Minute, 2 * time.Minute}, {5 * time.Minute, 4 * time.Minute}, {2 * time.Hour, time.Minute},
	} {
		d = d.renewed(step.at)
		if d.until != step.at+step.span {
			t.Errorf("after losses at %v the node is distrusted for %v, want %v", step.at, d.until-step.at, step.span)
		}
	}
}

func TestDistrustEndsWhileAnotherNodeLosesPackets(t *testing.T) {
	c := told(abc, "b~a b~c")
	c.distrust["c"] = distrust{}.renewed(-time.Second)
	c.noteOutsiders(0, abc)
	c.noteOutsiders(0, abc)
	if got := c.distrusted(distrustMin - time.Second); !slices.Equal(got, []string{"b"}) {
		t.Errorf("%v are distrusted a minute after the losses of c, want only b", got)
	}
}
