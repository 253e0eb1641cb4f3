// Package startup makes a node's settings, and finds out whether a start with them would succeed: for check-config,
// and for a running node that is about to be stopped.
//
// A "rehearsal" goes through the steps of a start without changing anything. The "definitions" are the users, queues and other objects that
// the configuration tells a starting node to import. The "cookie" is the secret that a cluster's nodes and tools share.
package startup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"warren/ctl/admin"
	"warren/ctl/definitions/configured"
	"warren/ctl/monitor/health"
	"warren/ctl/server/internal/certificates"
	"warren/ctl/server/internal/httplisten"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/broker"
	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/datadir"
	"warren/dataplane/broker/host/machine"
	"warren/dataplane/link"
	"warren/dataplane/storage/store"
)

// Check returns all faults that a start would find in the files that the configuration names.
func Check(ctx context.Context, settings broker.Config, cookieFile string) error {
	if err := checkLayout(settings.DataDir); err != nil {
		return err
	}
	definitions, ofDefinitions := configured.Load(ctx, settings.Config)
	faults := []error{
		ofDefinitions, checkSettings(settings, cookieFile),
		checkWritable("data directory", settings.DataDir), checkOwnFiles(settings.DataDir),
	}
	stored := certificates.Inventory{Config: settings.Config}.All()
	invalid := checkValidity(stored, time.Now())
	if invalid == nil {
		invalid = checkHandshakes(settings)
		if invalid != nil && clienttls.IsUnsuitable(invalid.Error()) {
			settings.Log.Warn("the node would start, but its certificate does not suit its listeners", "error", invalid)
			invalid = nil
		}
	}
	if invalid == nil {
		invalid = checkInternodeTrust(settings.Config, settings.InternodeAddress())
	}
	faults = append(faults, invalid)
	for _, c := range stored { // a bundle often has an old authority that nobody uses
		if c.Authority && !c.NotAfter.IsZero() && time.Now().After(c.NotAfter) {
			settings.Log.Warn("an authority has expired, so the certificates that it has signed are refused", "path",
				c.File, "name", c.Subject)
		}
	}
	switch id, err := datadir.ReadIdentity(settings.DataDir); {
	case err == nil:
		faults = append(faults, id.BelongsTo(settings.Node, settings.DataDir))
		// Warn if the message store is older than the node's last start, as after its volume was restored from a snapshot.
		if messages := filepath.Join(settings.DataDir, "queues"); id.IsStoreRolledBack(store.LastRecordedIncarnation(vfs.OS{}, messages)) {
			settings.Log.Warn(datadir.StoreRolledBackText, "path", messages)
		}
	case !errors.Is(err, fs.ErrNotExist):
		faults = append(faults, err)
	}
	if err := errors.Join(faults...); err != nil {
		return err
	}
	if settings.ImportsFirstData() { // the initial definitions apply only to an empty cluster
		definitions = nil
	}
	return rehearseStart(ctx, settings, cookieFile, definitions)
}

// checkSettings is the part of Check that needs neither the data directory nor the definitions.
func checkSettings(settings broker.Config, cookieFile string) error {
	faults := []error{
		broker.Check(settings), settings.SharedPorts(), checkHosts(settings.Config),
		httplisten.CheckFiles(settings.Config, settings.Log),
	}
	if _, err := os.Stat(cookieFile); errors.Is(err, fs.ErrNotExist) { // the start would create the file
		faults = append(faults, checkWritable("cookie file", cookieFile))
	}
	return errors.Join(faults...)
}

// checkCookieNotLost returns an error if a member of a larger cluster has no cookie and would generate a new one, which its peers would
// refuse.
func checkCookieNotLost(known bool, cookieFile string, members int) error {
	if known || members < 2 {
		return nil
	}
	return fmt.Errorf("the cookie file %s is missing, so the node would make a new cookie, which "+
		"the other nodes refuse; copy the file from one of them", cookieFile)
}

// checkHandshakes returns an error if the node would start but turn all clients away, for example because no TLS handshake can succeed. If
// only some ports are affected, it logs warnings.
func checkHandshakes(settings broker.Config) error {
	listeners, unread := clients.NewListeners(settings.Config, machine.OrReal(settings.Machine),
		slog.New(slog.DiscardHandler))
	if unread != nil {
		return nil // broker.Check reports it
	}
	ports := health.DescribePorts(listeners.PortReadiness(time.Now()))
	if all := health.RefusalsOfPorts(ports, false); len(all) > 0 && all[0] != health.NoListener {
		return errors.New("the node would turn all clients away: " + all[0].Text)
	}
	for _, p := range ports {
		if !p.Serves() {
			settings.Log.Warn("a port would turn all clients away", "protocol", p.Protocol, "reason", p.Refusal.Text)
		}
	}
	return nil
}

// checkValidity returns an error if one of the node's own certificates is expired or not valid yet. The node would start with it, and then
// be refused by clients or peers.
func checkValidity(certificates []admin.Certificate, now time.Time) error {
	for _, c := range certificates {
		if !c.Authority && !c.NotAfter.IsZero() && (now.Before(c.NotBefore) || now.After(c.NotAfter)) {
			return fmt.Errorf("the certificate of %s in %s (%s) is valid only from %s until %s, so "+
				"handshakes would fail; replace it",
				c.Subject, c.File, c.Protocol, c.NotBefore.UTC().Format(time.RFC3339),
				c.NotAfter.UTC().Format(time.RFC3339))
		}
	}
	return nil
}

// checkInternodeTrust verifies the node's certificate as its peers and the tools will, assuming that they trust the same authorities.
func checkInternodeTrust(cfg *config.Config, address string) error {
	files := cfg.Internode.TLS
	if !files.On() {
		return nil
	}
	server, _, unread := link.TLSFiles{CA: files.CACertFile, Cert: files.CertFile, Key: files.KeyFile}.Load()
	if unread != nil {
		return nil // broker.Check reports it
	}
	own := server.Certificates[0]
	if err := verifyNode(own.Certificate, server.ClientCAs); err != nil {
		return fmt.Errorf("other nodes and the tools would refuse %s; it must be good for servers and clients, "+
			"and be signed by an authority in %s that is valid now: %w", files.CertFile, files.CACertFile, err)
	}
	host, _, _ := net.SplitHostPort(address) // the configuration has checked it
	if err := own.Leaf.VerifyHostname(host); err != nil {
		return fmt.Errorf("other nodes and the tools would refuse %s; it must name the host of "+
			"the node's address %s: %w",
			files.CertFile, address, err)
	}
	return nil
}

// checkWritable returns an error if this user can neither write to a path nor create it.
func checkWritable(what, path string) error {
	for dir := path; ; dir = filepath.Dir(dir) {
		err := unix.Access(dir, unix.W_OK)
		if errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir) {
			continue
		}
		if err != nil {
			return fmt.Errorf("%s %s: cannot write to %s: %w", what, path, dir, err)
		}
		return nil
	}
}
