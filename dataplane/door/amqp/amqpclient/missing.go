package amqpclient

import (
	"errors"
	"slices"
	"strings"

	"warren/dataplane/door"
)

// downReasons are the prefixes of the NOT_FOUND texts with which RabbitMQ and Warren refuse a queue that exists but is down. The ends of
// the texts cannot be matched, because a long queue name truncates them.
var downReasons = []string{"home node '", "failed to perform operation on ", "queue '"}

// IsQueueDown reports whether a broker has refused because a queue does not run at present. The queue may still hold messages.
func IsQueueDown(err error) bool {
	var e *door.Error
	if !errors.As(err, &e) || e.Code != door.NotFound {
		return false
	}
	return slices.ContainsFunc(downReasons, func(start string) bool { return strings.HasPrefix(e.Text, start) })
}

// IsNotFound reports whether a broker has refused because a queue or an exchange does not exist.
func IsNotFound(err error) bool {
	return HasReplyCode(err, door.NotFound) && !IsQueueDown(err)
}
