package command

import (
	"strings"
	"testing"

	"warren/ctl/admin"
)

func TestRingAndWhyEscapeNames(t *testing.T) {
	queue := admin.ObjectName{VHost: "/", Name: "q\x1b[2J"}
	ring := admin.RingInfo{Status: "running", Master: "a@b", Members: []admin.RingMember{{Node: "a@b", State: "up"}}}
	for _, text := range []string{ringText(queue, ring), whyText(queue, ring)} {
		if strings.Contains(text, "\x1b") || !strings.Contains(text, `q\x1b[2J`) {
			t.Errorf("%q", text)
		}
	}
}
