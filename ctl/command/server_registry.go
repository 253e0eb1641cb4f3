package command

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"warren/ctl/admin/locate"
	"warren/ctl/command/internal/volume"
	"warren/ctl/server/launch"
	"warren/dataplane/base/files/textfile"
)

// This file lets the tools find a running node by its name: in the user's registry, or else in the node's data directory.

// registryCheck is how often a node checks that the registry still has its entry.
const registryCheck = 2 * time.Second

// register records the node in this user's registry, and sets s.Opened to record it in its data directory too. A failure is only logged,
// unless a running node already has that name.
func register(s *launch.Config, env Env) (unregister func() error, err error) {
	entry, err := registryEntry(*s)
	if err != nil {
		return nil, err
	}
	entry.Temporary = env.temporary != nil
	log := s.Log.With("node", s.Node)
	s.Opened = func() {
		if err := locate.StoreEntry(entry); err != nil {
			log.Warn("tools will find the node only through the registry", "error", err)
		}
	}
	registry := locate.UserRegistry(env.Getenv)
	removals := map[string]func() error{} // by the registry's directory
	switch remove, err := registry.Register(entry); {
	case errors.As(err, new(*locate.TakenError)):
		return nil, err
	case errors.Is(err, syscall.EROFS) && env.Getenv(volume.HomeVariable) != "":
		// A read-only container needs no registry, because its tools know the data directory.
	case err != nil:
		log.Warn("could not register the node; tools will find it by name only if its data directory is the default one", "error", err)
	default:
		removals[registry.Dir()] = remove
	}
	ctx, cancel := context.WithCancel(context.Background())
	var keeping sync.WaitGroup
	keeping.Go(func() { keepRegistered(ctx, entry, env, removals) })
	return func() (err error) {
		cancel()
		keeping.Wait()
		for _, remove := range removals {
			err = errors.Join(err, remove())
		}
		return err
	}, nil
}

// keepRegistered registers the node again whenever the registry lacks it, until ctx ends. A login creates the user's runtime directory and a
// logout deletes it, and the tools cannot look into a data directory that only --data has named. It adds to removals what removes each entry.
func keepRegistered(ctx context.Context, entry locate.Entry, env Env, removals map[string]func() error) {
	tick := time.NewTicker(registryCheck)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		registry := locate.UserRegistry(env.Getenv)
		if _, err := registry.Find(entry.Node); !errors.Is(err, locate.ErrNotRegistered) {
			continue
		}
		if remove, err := registry.Register(entry); err == nil { // after a failure, the next turn tries again
			removals[registry.Dir()] = remove
		}
	}
}

// registryEntry says how a tool on this machine reaches the node.
func registryEntry(s launch.Config) (entry locate.Entry, err error) {
	listen := s.Config.Internode.Listen
	listen.Host = dialledHost(listen.Host)
	entry = locate.Entry{Node: s.Node, Address: listen.Address(), DataDir: s.DataDir, CookieFile: s.CookieFile, Process: locate.Self()}
	t := s.Config.Internode.TLS
	if !t.On() {
		return entry, nil
	}
	entry.TLS, entry.ServerName = &locate.TLS{}, serverName(s, listen.Host)
	for _, f := range []struct {
		to   *string
		path string
	}{{&entry.TLS.CACertFile, t.CACertFile}, {&entry.TLS.CertFile, t.CertFile}, {&entry.TLS.KeyFile, t.KeyFile}} {
		if *f.to, err = filepath.Abs(f.path); err != nil {
			return entry, fmt.Errorf("inter-node TLS file %s: %w", f.path, err)
		}
	}
	return entry, nil
}

// dialledHost returns the host at which a program on this machine reaches a listener.
func dialledHost(listening string) string {
	if listening == "" || net.ParseIP(listening).IsUnspecified() {
		return "127.0.0.1"
	}
	return listening
}

// serverName returns the host name that tools must expect in the node's TLS certificate, which is the host under which other nodes know it.
// It returns "" if the certificate is valid for the dialled host.
func serverName(s launch.Config, dialled string) string {
	in := s.Config.Internode
	own, err := textfile.ReadKeyPair(in.TLS.CertFile, in.TLS.KeyFile)
	if err != nil || own.Leaf.VerifyHostname(dialled) == nil { // the node's start reports an unreadable certificate
		return ""
	}
	if host, _, err := net.SplitHostPort(in.Address); err == nil {
		return host
	}
	_, host, _ := strings.Cut(s.Node, "@")
	return host
}
