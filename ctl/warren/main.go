// Command warren is Warren's only binary. It acts as a node, as the operator's tools or as a local cluster, depending on the subcommand or
// on the name by which it is called. Package command implements all of these.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	_ "time/tzdata" // the image has no files for TZ

	"warren/ctl/command"
	"warren/ctl/server"
)

func main() { os.Exit(run()) }

func run() int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	return command.Main(ctx, os.Args, command.SystemEnv(), server.Run)
}
