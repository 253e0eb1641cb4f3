package command

import (
	"fmt"
	"runtime"

	"warren/dataplane/door/amqp"
)

// Version is the version of this build of Warren, and Commit what it was built from. The number is kept here and nowhere
// else: the Makefile reads it from this file. A build may set both, to say how far it is from the release's tag.
var (
	Version = "0.8.0"
	Commit  = ""
)

// versionText is Version with what helps to find the sources of a build.
func versionText() string {
	from := runtime.Version() + ", " + runtime.GOOS + "/" + runtime.GOARCH
	if Commit != "" {
		from = "commit " + Commit + ", " + from
	}
	return fmt.Sprintf("%s (%s)", Version, from)
}

// announcedRelease is what the tools with RabbitMQ's names print as their version: scripts choose their commands by it.
func announcedRelease() string { return amqp.DefaultProduct().Version }
