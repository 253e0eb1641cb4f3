package why

import (
	"fmt"

	"warren/dataplane/base/info"
)

// raisedLimits explains why a queue may be longer than its length limits. A restore, or a switch to the standby site, can bring more
// messages than the limits allow. The limits are then raised by s until the consumers have caught up, so that the queue does not drop those
// messages.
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
