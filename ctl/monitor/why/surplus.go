package why

import (
	"fmt"

	"warren/dataplane/base/info"
)

// raisedLimits explains why a queue may be longer than its length limits: they are raised temporarily after a restore or a switch to the
// standby site.
func raisedLimits(s info.LimitIncrease) (all []Reason) {
	add := func(key string, by int64) {
		if by > 0 {
			all = append(all, Reason{Kind: OK, Text: fmt.Sprintf("Its %s is raised by %d until its consumers have caught up, "+
				"so that it keeps what a switch of sites or a restore has brought.", key, by)})
		}
	}
	add("max-length", s.Messages)
	add("max-length-bytes", s.Bytes)
	return all
}
