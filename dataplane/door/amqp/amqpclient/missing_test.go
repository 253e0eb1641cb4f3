package amqpclient

import (
	"fmt"
	"testing"

	"warren/dataplane/door"
)

func TestQueueThatIsDownIsNotMissing(t *testing.T) {
	for reason, down := range map[string]bool{
		"no queue 'q' in vhost '/'":                                               false,
		"no queue 'home node 'a' is down or inaccessible' in vhost '/'":           false,
		"no exchange 'x' in vhost '/'":                                            false,
		"home node 'a' of durable queue 'q' in vhost '/' is down or inaccessible": true,
		"home node 'a' of durable queue 'a long name...":                          true,
		"failed to perform operation on queue 'q' in vhost '/' due to timeout":    true,
		"queue 'q' in vhost '/' process is stopped by supervisor":                 true,
		"queue 'q' in vhost '/' has crashed and failed to restart":                true,
	} {
		err := fmt.Errorf("inspect: %w", door.Errorf(door.NotFound, "%s", reason))
		if IsQueueDown(err) != down || IsNotFound(err) == down {
			t.Errorf("%s: down %t, missing %t", reason, IsQueueDown(err), IsNotFound(err))
		}
	}
	if err := door.Errorf(door.PreconditionFailed, "queue 'q' in vhost '/' in use"); IsQueueDown(err) || IsNotFound(err) {
		t.Errorf("%v counts as NOT_FOUND", err)
	}
}
