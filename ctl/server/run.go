package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"warren/ctl/admin"
	"warren/ctl/definitions/configured"
	"warren/ctl/server/internal/certificates"
	"warren/ctl/server/internal/httplisten"
	"warren/ctl/server/internal/startup"
	"warren/ctl/server/launch"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/watchdog"
	"warren/dataplane/broker"
	"warren/dataplane/broker/cluster/membership"
	"warren/dataplane/broker/cluster/offline"
	"warren/dataplane/broker/host/machine"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// Run runs a node until ctx ends, and then shuts it down cleanly. It follows stop_app, start_app and the node's own restarts within one
// process. It implements launch.Run.
func Run(ctx context.Context, cfg launch.Config) error {
	if err := startup.FollowCookies(&cfg); err != nil {
		return err
	}
	if cfg.Machine == nil { // the node has the process to itself
		machine.TuneGC()
		defer returnMemoryAtRest(ctx)()
	}
	cfg.Machine = machine.OrReal(cfg.Machine)
	settings := startup.Settings(cfg)
	switch {
	case cfg.Recover != nil:
		return recoverNode(ctx, settings, cfg.Recover)
	case cfg.Check:
		return startup.Check(ctx, settings, cfg.CookieFile)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	guard := &stopGuard{stop: stop}
	return watchdog.Await(ctx, guard.whyStuck, func() error { return runApplications(ctx, cfg, settings, guard) })
}

// runApplications runs the application and its stopped state in turn, until the process is to end.
func runApplications(ctx context.Context, cfg launch.Config, settings broker.Config, guard *stopGuard) error {
	definitions, err := configured.Load(ctx, cfg.Config)
	if err != nil {
		return err
	}
	stopDebug, err := httplisten.ServeDebug(cfg)
	if err != nil {
		return err
	}
	defer stopDebug()
	serve := func(conn net.Conn, node admin.Node) {
		byTool := raftstore.WithAuthor(ctx, "rmq-cli") // RabbitMQ's name for its tools
		err := admin.Serve(admin.WithActor(byTool, "tool at "+conn.RemoteAddr().String()), conn, node)
		if err != nil && ctx.Err() == nil {
			cfg.Log.Debug("an operator's connection ended", "error", err)
		}
	}
	// lists keeps the changes made with rabbitmq-plugins across a stop and start of the application.
	lists := plugins{
		cfg.ListedPlugins, launch.Plugins{Protocols: cfg.Config.Plugins, EventExchange: cfg.Config.EventExchange},
	}
	// The anchor remembers the data directory that the node has opened (Pin). Its Check fails if that directory has been moved or replaced
	// since, so that start_app or the node's own restart does not continue with other data.
	anchor := vfs.Anchor(cfg.Machine.Files(), cfg.DataDir)
	defer anchor.Unpin()
	var last *broker.Node
	// The application is the broker within the process, which stop_app and start_app stop and start. Each turn runs either the application
	// (NextNode) or its stopped state (NextStopped), until the process is to end (NextNothing).
	for next := broker.NextNode; ; {
		if err := anchor.Check(); err != nil && next != broker.NextNothing {
			return fmt.Errorf("the node ends, because its data directory is not in place: %w", err)
		}
		guard.node.Store(nil)
		switch next {
		case broker.NextNode:
			if last != nil {
				cfg.Config = lists.next(*cfg.Config, last.EnabledPlugins(), cfg.Log)
				settings.Config = cfg.Config
			}
			of := wireApplication(cfg, &settings, serve)
			adapt := func(n *broker.Node) *application { last = n; return of(n) }
			next, err = runNode(ctx, &settings, anchor, adapt, definitions, guard)
		case broker.NextStopped:
			p := process{cfg, certificates.Inventory{Config: cfg.Config}}
			next, err = runStopped(ctx, settings, anchor, func(s *offline.StoppedNode, conn net.Conn) {
				serve(conn, (&stoppedNodeAdmin{p, s}).node())
			})
		default:
			return nil
		}
		if err != nil || ctx.Err() != nil {
			return err
		}
	}
}

// runNode runs the application from one start to its stop, and returns what the process is to do next.
func runNode(ctx context.Context, settings *broker.Config, anchor *vfs.AnchoredFS, adapt func(*broker.Node) *application,
	definitions []admin.Definition, guard *stopGuard,
) (broker.NextAction, error) {
	settings.HoldClients = len(definitions) > 0 && !settings.Witness // clients wait until the definitions are loaded
	n, err := broker.Start(*settings)
	// The data directory is older than what the cluster knows of this node, so the node has to start again without its metadata.
	if errors.Is(err, membership.ErrOutdated) {
		return broker.NextNode, nil
	} else if err != nil {
		return broker.NextNothing, err
	}
	guard.node.Store(n)
	anchor.Unpin()
	if err := anchor.Pin("."); err != nil {
		n.Stop()
		return broker.NextNothing, errors.Join(err, n.Run(ctx))
	}
	a := adapt(n)
	defer a.prober.Close()
	defer a.recorder.Close()
	stopWeb, err := a.serveHTTP()
	if err != nil {
		n.Stop()
		return broker.NextNothing, errors.Join(err, n.Run(ctx))
	}
	defer stopWeb()
	a.recorder.Start()
	loading, cancel := context.WithCancel(ctx)
	defer cancel()
	var background sync.WaitGroup
	if machine.IsReal(a.cfg.Machine) {
		background.Go(func() { a.notifySystemd(loading) })
		background.Go(func() { a.reportStart(loading) })
	}
	background.Go(func() { a.prober.WatchDisk(loading) })
	defer background.Wait()
	loaded := make(chan error, 1)
	go func() {
		err := a.definitions.loadDefinitions(loading, definitions)
		if err != nil {
			n.Stop() // RabbitMQ, too, does not start with faulty definitions
		} else if loading.Err() == nil {
			n.AdmitClients()
			a.topology.ensureEventExchange(loading)
		}
		loaded <- err
	}()
	err = n.Run(ctx)
	guard.noteEnd(err)
	cancel()
	if err = errors.Join(<-loaded, err); err != nil {
		return broker.NextNothing, err
	}
	if n.NextAction() != broker.NextNode {
		a.recorder.AddStop()
	}
	// Resumed says that the node starts again by its own decision, which does not end its maintenance.
	settings.Resumed = n.NextAction() == broker.NextNode && (settings.Resumed || n.CaughtUp())
	return n.NextAction(), nil
}

// runStopped serves operators while the application is stopped with stop_app, and returns what the process is to do next.
func runStopped(
	ctx context.Context, settings broker.Config, files vfs.FS, serve func(*offline.StoppedNode, net.Conn),
) (broker.NextAction, error) {
	cfg, err := settings.Offline()
	if err != nil {
		return broker.NextNothing, err
	}
	cfg.Files = files
	s, err := offline.Start(cfg, serve)
	if err != nil {
		return broker.NextNothing, err
	}
	if start, err := s.Run(ctx); !start || err != nil {
		return broker.NextNothing, err
	}
	return broker.NextNode, nil
}

// returnMemoryAtRest starts a goroutine that returns free memory to the system when the node is idle, until stop is called.
func returnMemoryAtRest(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { machine.ReturnMemoryWhenIdle(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// recoverNode carries out or previews "warren recover", which makes the node a cluster of its own, and writes the results into request.
func recoverNode(ctx context.Context, settings broker.Config, request *launch.Recovery) error {
	cfg, err := settings.Offline()
	if err != nil {
		return err
	}
	cfg.BehindProxy = request.BehindProxy
	run := offline.Recover
	if request.DryRun {
		run = offline.Preview
	}
	r, err := run(ctx, cfg, request.Lost)
	names := func(queues []*state.Queue) (all [][2]string) {
		for _, q := range queues {
			all = append(all, [2]string{q.Vhost, q.Name})
		}
		return all
	}
	request.Gone, request.Complete = r.Gone, r.Complete
	request.Queues, request.Incomplete, request.Down = names(r.Queues), names(r.Incomplete), names(r.Down)
	return err
}
