package why

import (
	"fmt"
	"time"

	"warren/ctl/admin"
)

// retryReasons says how many messages wait for a retry, and until when.
func retryReasons(r admin.RingInfo) []Reason {
	when := func(millis int64) string { return time.UnixMilli(millis).UTC().Format(time.DateTime) + " UTC" }
	switch r.Delayed {
	case 0:
		return nil
	case 1:
		return []Reason{{Kind: OK, Text: fmt.Sprintf("1 message waits for a retry until %s.", when(r.NextRetry))}}
	}
	return []Reason{{Kind: OK, Text: fmt.Sprintf("%d messages wait for a retry. The next is due at %s, and all are by %s.",
		r.Delayed, when(r.NextRetry), when(r.LastRetry))}}
}
