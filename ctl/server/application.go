package server

import (
	"context"
	"net"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/ctl/adopt"
	"warren/ctl/server/internal/httplisten"
	"warren/ctl/server/internal/probe"
	"warren/ctl/server/internal/recorder"
	"warren/ctl/server/launch"
	"warren/dataplane/broker"
	"warren/dataplane/broker/bridge"
	"warren/metadata/state"
)

// application holds everything that serves operators from one start of the broker to its stop: the admin handlers, the HTTP listeners and
// the recorder of the history.
type application struct {
	*adapter
	web         *httplisten.Server
	recorder    *recorder.Recorder
	access      accessAdmin
	definitions definitionAdmin
	topology    topologyAdmin
	adoption    adoptionAdmin
}

// newApplication creates all groups of handlers for a node, and combines them in the admin.Node that answers its requests.
func newApplication(cfg launch.Config, n *broker.Node, rec *recorder.Recorder) *application {
	a := &adapter{cfg: cfg, n: n, addEvent: rec.Add}
	definitions, bridges, forecasts := definitionAdmin{a}, bridgeAdmin{a}, forecaster{a}
	app := &application{
		adapter: a, web: httplisten.New(cfg), recorder: rec, access: accessAdmin{a, newLoginThrottle()}, definitions: definitions,
		topology: topologyAdmin{a, definitions}, adoption: adoptionAdmin{a, definitions},
	}
	a.prober = probe.New(cfg, n, app.web, a.peer, probe.Jobs{
		Shovels: bridges.shovelsOfNode, Links: bridges.linksOfNode, Adoptions: app.adoption.adoptionsSeen,
	})
	rec.Attach(n, recorder.Sources{
		Status: a.prober.Status, Shovels: bridges.shovels, Links: bridges.federationLinks,
		Certificates: a.prober.Certificates.All, Peer: a.peer,
	})

	replicas, parameters := replicaAdmin{a}, parameterAdmin{a}
	// These handlers read the metadata, so they refuse requests until the node has loaded them.
	ofMetadata := admin.WithGuard(a.requireCaughtUp,
		queueAdmin{a}.handlers(), alterationAdmin{a}.handlers(), applyAdmin{a}.handlers(), deletedAdmin{a}.handlers(),
		replicas.handlers(), replicas.memberHandlers(), replicas.copyHandlers(),
		app.topology.handlers(), policyAdmin{a}.handlers(), app.access.handlers(), parameters.handlers(),
		parameters.limitHandlers(), definitions.handlers(), backupAdmin{a}.handlers(), forecasts.handlers(),
		messageAdmin{a, rec}.handlers(), mqttAdmin{a}.handlers(), standbyAdmin{a}.handlers(),
		[]admin.Handler{admin.HandleChange(func() admin.Node { return a.self })})
	// A handler of the broker could block for as long as the state machine hangs. The request to stop and those about the process cannot.
	ofBroker := admin.WithGuard(a.refuseWhileHung, ofMetadata, a.prober.Handlers(), rec.Handlers(), doctorAdmin{a}.handlers(),
		clusterAdmin{a, forecasts}.handlers(), runtimeAdmin{a, rec}.handlers(), clientAdmin{a}.handlers(),
		bridges.handlers(), app.adoption.handlers(), (&startupWaitAdmin{adapter: a}).handlers())
	stop := admin.HandleAction(admin.Stop, func(context.Context, admin.None) error { n.Stop(); return nil })
	a.self = admin.NewHandlers(nil, ofBroker, process{cfg, a.prober.Certificates}.handlers(), []admin.Handler{stop}).Audited(a.audit)
	return app
}

// wireApplication sets the callbacks in a broker's configuration so that they reach a new application, and returns the function that yields this
// application. The broker may call them before broker.Start has returned the node, so the application is assembled on first use.
func wireApplication(cfg launch.Config, to *broker.Config, serve func(net.Conn, admin.Node)) func(*broker.Node) *application {
	rec := recorder.New(cfg)
	var once sync.Once
	var app *application
	of := func(n *broker.Node) *application {
		once.Do(func() { app = newApplication(cfg, n, rec) })
		return app
	}
	// The callbacks follow. Adopt makes the job of an adoption, Observe gets the changes of the metadata, Admin serves a tool's connection,
	// and Answer handles an admin request from another node.
	var ledgers adopt.Ledgers
	to.Adopt = func(n *broker.Node, p *state.Parameter) bridge.Job {
		return of(n).adoption.adoptions().Job(p, &ledgers)
	}
	to.Observe = func(index uint64, at time.Time, changes []state.Change) {
		rec.Observe(index, at, changes)
		if cfg.Observe != nil {
			cfg.Observe(index, changes)
		}
	}
	to.Removed = rec.AddRemoval
	to.Admin = func(n *broker.Node, conn net.Conn) { serve(conn, of(n).self) }
	to.Answer = func(ctx context.Context, n *broker.Node, request []byte) ([]byte, error) {
		return admin.AnswerCall(admin.WithActor(ctx, "another node"), of(n).self, request)
	}
	return of
}
