package command

import (
	"fmt"
	"runtime"

	"warren/dataplane/door/amqp"
)

// Version is the version of this build of Warren, and Commit is the commit that it was built from. This is the only place for the number:
// the Makefile reads it from this file. A build may override both, to show how far it is from the release's tag.
var (
	Version = "0.9.0"
	Commit  = ""
)

// versionText returns Version with the commit, the Go version and the platform of the build.
func versionText() string {
	from := runtime.Version() + ", " + runtime.GOOS + "/" + runtime.GOARCH
	if Commit != "" {
		from = "commit " + Commit + ", " + from
	}
	return fmt.Sprintf("%s (%s)", Version, from)
}

// announcedRelease returns the RabbitMQ version that the tools with RabbitMQ's names print as their own, because scripts choose their
// commands by it.
func announcedRelease() string { return amqp.DefaultProduct().Version }
