package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/ctl/adopt"
	"warren/ctl/launch"
	"warren/dataplane/broker"
	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/machine"
	"warren/dataplane/broker/offline"
	"warren/dataplane/vfs"
	"warren/metadata/state"
)

// Run runs a node until ctx ends and stops it in good order. It is a launch.Run.
func Run(ctx context.Context, cfg launch.Config) error {
	if err := followCookies(&cfg); err != nil {
		return err
	}
	if cfg.Machine == nil { // the node has the process to itself
		machine.PaceCollector()
		defer returnMemoryAtRest(ctx)()
	}
	cfg.Machine = machine.Or(cfg.Machine)
	settings := brokerSettings(cfg)
	switch {
	case cfg.Recover != nil:
		return recoverNode(ctx, settings, cfg.Recover)
	case cfg.Check:
		return checkStart(ctx, settings, cfg.CookieFile)
	}
	definitions, err := definitionsToLoad(ctx, cfg.Config)
	if err != nil {
		return err
	}
	stopDebug, err := serveDebug(cfg)
	if err != nil {
		return err
	}
	defer stopDebug()
	serve := func(conn net.Conn, node admin.Node) {
		if err := admin.Serve(admin.WithActor(ctx, "tool at "+conn.RemoteAddr().String()), conn, node); err != nil && ctx.Err() == nil {
			cfg.Log.Debug("an operator's connection ended", "error", err)
		}
	}
	lists := plugins{cfg.ListedPlugins, launch.Plugins{Protocols: cfg.Config.Plugins, EventExchange: cfg.Config.EventExchange}}
	// The data directory has to stay the same one over stop_app, start_app and the node's own restarts.
	anchor := vfs.Anchor(cfg.Machine.Files(), cfg.DataDir)
	defer anchor.Release()
	var last *broker.Node
	for next := broker.NextNode; ; {
		if err := anchor.Check(); err != nil && next != broker.NextNothing {
			return fmt.Errorf("the node ends, because its data directory is not in place: %w", err)
		}
		switch next {
		case broker.NextNode:
			if last != nil {
				cfg.Config = lists.next(*cfg.Config, last.EnabledPlugins())
				settings.Config = cfg.Config
			}
			w := newWeb(cfg)
			adapt := func(n *broker.Node) *adapter { return &adapter{process{cfg, certificatesInUse(n, w)}, n, w} }
			var ledgers adopt.Ledgers
			settings.Adopt = func(n *broker.Node, p *state.Parameter) bridge.Job { return adapt(n).adoptions().Job(p, &ledgers) }
			settings.Observe = func(index uint64, at time.Time, changes []state.Change) {
				w.observe(index, at, changes)
				if cfg.Observe != nil {
					cfg.Observe(index, changes)
				}
			}
			settings.Admin = func(n *broker.Node, conn net.Conn) { serve(conn, adapt(n).node()) }
			settings.Answer = func(ctx context.Context, n *broker.Node, request []byte) ([]byte, error) {
				return admin.AnswerCall(admin.WithActor(ctx, "another node"), adapt(n).node(), request)
			}
			next, err = runNode(ctx, &settings, anchor, func(n *broker.Node) *adapter { last = n; return adapt(n) }, definitions)
		case broker.NextStopped:
			next, err = runStopped(ctx, settings, anchor, func(s *offline.Stopped, conn net.Conn) { serve(conn, (&stopped{process{cfg: cfg}, s}).node()) })
		default:
			return nil
		}
		if err != nil || ctx.Err() != nil {
			return err
		}
	}
}

// startPatience is how long a node that is told to stop may go on opening its files.
const startPatience = 30 * time.Second

// startNode is broker.Start for a disk that may hang. A start that is given up ends with the process, as in a crash.
func startNode(ctx context.Context, settings broker.Config) (*broker.Node, error) {
	var n *broker.Node
	started, givenUp := make(chan error), make(chan struct{})
	go func() {
		var err error
		n, err = broker.Start(settings)
		select {
		case started <- err:
		case <-givenUp:
			if err == nil {
				_ = n.Run(ctx) // ctx has ended, so this only closes it
			}
		}
	}()
	select {
	case err := <-started:
		return n, err
	case <-ctx.Done():
	}
	select {
	case err := <-started:
		return n, err
	case <-time.After(startPatience):
		close(givenUp)
		return nil, fmt.Errorf("the node has not opened its files %s after it was told to stop: exiting without closing them", startPatience)
	}
}

func runNode(ctx context.Context, settings *broker.Config, anchor *vfs.Anchored, adapt func(*broker.Node) *adapter,
	definitions []admin.Definition,
) (broker.Next, error) {
	settings.HoldClients = len(definitions) > 0 && !settings.Witness
	n, err := startNode(ctx, *settings)
	if err != nil {
		return broker.NextNothing, err
	}
	anchor.Release()
	if err := anchor.Hold("."); err != nil {
		n.Stop()
		return broker.NextNothing, errors.Join(err, n.Run(ctx))
	}
	a := adapt(n)
	stopWeb, err := serveWeb(a)
	if err != nil {
		n.Stop()
		return broker.NextNothing, errors.Join(err, n.Run(ctx))
	}
	defer stopWeb()
	loading, cancel := context.WithCancel(ctx)
	defer cancel()
	var notifying sync.WaitGroup
	if machine.IsReal(a.cfg.Machine) {
		notifying.Go(func() { a.notify(loading) })
	}
	notifying.Go(func() { a.reportPatterns(loading) })
	defer notifying.Wait()
	loaded := make(chan error, 1)
	go func() {
		err := a.loadDefinitions(loading, definitions)
		if err != nil {
			n.Stop() // as RabbitMQ does not start then
		} else if loading.Err() == nil {
			n.AdmitClients()
			a.provideEventExchange(loading)
		}
		loaded <- err
	}()
	err = n.Run(ctx)
	cancel()
	if err = errors.Join(<-loaded, err); err != nil {
		return broker.NextNothing, err
	}
	settings.Resumed = n.Next() == broker.NextNode && (settings.Resumed || n.CaughtUp())
	return n.Next(), nil
}

func runStopped(ctx context.Context, settings broker.Config, files vfs.FS, serve func(*offline.Stopped, net.Conn)) (broker.Next, error) {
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

// serveDebug serves profiles on the loopback address that the configuration names, if any.
func serveDebug(cfg launch.Config) (stop func(), err error) {
	if cfg.Config.DebugListen == "" {
		return func() {}, nil
	}
	ln, err := net.Listen("tcp", cfg.Config.DebugListen)
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			cfg.Log.Error("the debug listener ended", "error", err)
		}
	}()
	return func() { _ = server.Close(); <-done }, nil
}

// recoverCommand is the command line with which an operator makes this node a cluster of its own, as far as the node knows it.
func recoverCommand(cfg launch.Config) string {
	line := fmt.Sprintf("warren recover --node %s --data %s --cookie-file %s", cfg.Node, cfg.DataDir, cfg.CookieFile)
	if cfg.ConfigFile != "" {
		line += " --config " + cfg.ConfigFile
	}
	return line
}

// returnMemoryAtRest has free memory given back to the system until stop is called.
func returnMemoryAtRest(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { machine.ReturnAtRest(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

func brokerSettings(cfg launch.Config) broker.Config {
	return broker.Config{
		Config: cfg.Config, Node: cfg.Node, DataDir: cfg.DataDir, Cookie: cfg.Cookie, Version: cfg.Version, Log: cfg.Log, Machine: cfg.Machine,
		RecoverCommand: recoverCommand(cfg), Features: cfg.Features, Cookies: cfg.Cookies, CookieKnown: cfg.CookieKnown,
	}
}
