package startup

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/locate"
	"warren/ctl/definitions/configured"
	"warren/ctl/monitor/health"
	"warren/ctl/monitor/redact"
	"warren/ctl/server/internal/httplisten"
	"warren/ctl/server/launch"
	"warren/dataplane/base/watchdog"
	"warren/dataplane/broker"
	"warren/dataplane/link"
	"warren/metadata/state"
)

// RestartCheck finds out whether a running node would come back after a stop. Its configuration, cookie or certificates may have changed on
// disk since its start, and an operator should learn of a fault before stopping the node. Every kind of fault is reported as an
// admin.TLSFault, even one that has nothing to do with TLS.
type RestartCheck struct {
	cfg         launch.Config
	n           *broker.Node
	peer        func(name string) admin.Node
	files       watchdog.Guard
	definitions slowCheckCache
}

// NewRestartCheck returns the check of a node, which reaches the other members through peer.
func NewRestartCheck(cfg launch.Config, n *broker.Node, peer func(name string) admin.Node) *RestartCheck {
	return &RestartCheck{cfg: cfg, n: n, peer: peer}
}

// Close waits for a dry run of the definitions that may still be running.
func (r *RestartCheck) Close() { r.definitions.close() }

// MaxCheckDuration returns the longest time that Faults can take with a timeout. It allows 3 s for reading the files, whose file system may hang.
func MaxCheckDuration(timeout time.Duration) time.Duration { return 2*timeout + 3*time.Second }

// Faults lists what would go wrong at the node's next start. It reads the files as check-config does, and asks the running nodes whether
// they would admit this one. timeout applies to each of these two steps.
func (r *RestartCheck) Faults(ctx context.Context, timeout time.Duration) []admin.TLSFault {
	all, err := watchdog.Get(&r.files, "", MaxCheckDuration(timeout), func() ([]admin.TLSFault, error) {
		return r.try(ctx, timeout), nil
	})
	if err != nil {
		const text = "A file system with its configuration, cookie or certificates does not answer"
		return []admin.TLSFault{{Kind: admin.TLSStopsStart, Text: text}}
	}
	return all
}

// try does the work of Faults, and may block on a file system that hangs.
func (r *RestartCheck) try(ctx context.Context, timeout time.Duration) (all []admin.TLSFault) {
	add := func(kind string, err error) {
		if err != nil {
			text := strings.ReplaceAll("\n"+err.Error(), "\nError: ", "\n")[1:] // some are worded for a terminal
			all = append(all, admin.TLSFault{Kind: kind, Text: redact.Text(text)})
		}
	}
	quiet := slog.New(slog.DiscardHandler)
	if r.cfg.NextStart == nil { // the configuration cannot be read again, so only the TLS files are checked
		add(admin.TLSStopsStart, errors.Join(r.n.CheckFiles(), httplisten.CheckFiles(r.cfg.Config, quiet)))
		add(admin.TLSRejectedByPeers, checkInternodeTrust(r.cfg.Config, r.n.InternodeAddress()))
		return all
	}
	next, err := r.cfg.NextStart()
	if err != nil {
		add(admin.TLSStopsStart, err)
		return all
	}
	next.Log, next.Machine = quiet, r.cfg.Machine
	settings := Settings(next)
	known, ofDefinitions := r.checkNextDefinitions(ctx, settings, next.ConfigFiles, timeout)
	if !known {
		all = append(all, admin.TLSFault{Kind: admin.TLSCheckPending, Text: "whether " + r.cfg.Node +
			" could load its definitions at its next start, which it has not finished trying"})
	}
	add(admin.TLSStopsStart, errors.Join(checkSettings(settings, next.CookieFile), ofDefinitions))
	members := r.n.Masters.ForecastInputFor().Nodes
	err = errors.Join(checkInternodeTrust(next.Config, settings.InternodeAddress()),
		checkCookieNotLost(next.CookieKnown, next.CookieFile, len(members)))
	if err == nil {
		asking, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		var mute []string
		mute, err = r.checkAdmission(asking, next, members)
		if len(mute) > 0 {
			all = append(all, admin.TLSFault{Kind: admin.TLSUnchecked, Text: "whether " + strings.Join(mute, " and ") +
				" would let " + r.cfg.Node + " in again, which a node that is slow does not say"})
		}
	}
	add(admin.TLSRejectedByPeers, err)
	if !r.failsHandshakes() { // if handshakes already fail, a restart makes nothing worse
		add(admin.TLSRejectsClients, checkHandshakes(settings))
	}
	return all
}

// failsHandshakes reports whether the running node already turns all clients away because of a certificate.
func (r *RestartCheck) failsHandshakes() bool {
	all := health.RefusalsOfPorts(health.DescribePorts(r.n.PortReadiness()), false)
	return slices.ContainsFunc(all, func(one admin.Refusal) bool { return one.Kind == admin.RefusalCertificate })
}

// checkNextDefinitions makes a dry run of the next start's definitions against the current metadata. It returns known = false if that does
// not finish within timeout: large definitions take seconds, and a node that keeps the doctor waiting counts as silent.
func (r *RestartCheck) checkNextDefinitions(
	ctx context.Context, settings broker.Config, configFiles []string, timeout time.Duration,
) (known bool, _ error) {
	if !settings.LoadsDefinitions() {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	// about is the key under which the result is cached, so the dry run is repeated when an input has changed.
	about := fmt.Sprint(fileFingerprints(settings.Definitions))
	if settings.DefinitionsServer.URL != "" { // the server is asked again each minute
		about += fmt.Sprint(time.Now().Truncate(time.Minute).Unix())
	}
	for _, file := range configFiles { // limits and password rules in the configuration affect the result, too
		about += fmt.Sprint(fileFingerprints(file))
	}
	return r.definitions.result(ctx, about, func() error { return r.tryDefinitions(context.WithoutCancel(ctx), settings) })
}

// tryDefinitions loads the definitions, and rehearses the import of those that the next start would apply.
func (r *RestartCheck) tryDefinitions(ctx context.Context, settings broker.Config) error {
	definitions, err := configured.Load(ctx, settings.Config)
	if err != nil || len(definitions) == 0 || settings.Witness {
		return err
	}
	file := configured.NewFile(definitions, settings.Config, settings.Node)
	r.n.View(func(s *state.State) { definitions = file.Pending(s).Definitions })
	if len(definitions) == 0 {
		return nil
	}
	return rehearseImport(settings, r.n.View, definitions, toleratedAtStart)
}

// fileFingerprints returns fingerprints that change when a file changes, or any file in a directory.
func fileFingerprints(path string) (stamps []string) {
	names := []string{path}
	entries, _ := os.ReadDir(path) // none for a file
	for _, e := range entries {
		names = append(names, filepath.Join(path, e.Name()))
	}
	for _, name := range names {
		if about, err := os.Stat(name); err == nil {
			stamps = append(stamps, fmt.Sprint(name, about.Size(), about.Mode(), about.ModTime().UnixNano()))
		}
	}
	return stamps
}

// checkAdmission asks the running nodes whether they would accept this node's cookie and certificate after a restart. They judge by the
// authorities that they read at their own starts. mute lists the nodes that do not answer, which is no reason to forbid a stop.
func (r *RestartCheck) checkAdmission(
	ctx context.Context, next launch.Config, members []*state.Node,
) (mute []string, _ error) {
	var shown admin.NodeCredentials
	var authorities *x509.CertPool
	if files := next.Config.Internode.TLS; files.On() {
		server, _, unread := link.TLSFiles{CA: files.CACertFile, Cert: files.CertFile, Key: files.KeyFile}.Load()
		if unread != nil {
			return nil, nil // checkSettings reports it
		}
		shown.Chain, authorities = server.Certificates[0].Certificate, server.ClientCAs
	}
	second, _ := locate.ReadCookie(next.CookieFile + locate.NextSuffix) // a start, too, ignores an unusable second cookie
	for _, cookie := range [][]byte{next.Cookie, second, []byte(strings.TrimSpace(os.Getenv(nextCookieVariable)))} {
		if len(cookie) > 0 {
			shown.CookieHashes = append(shown.CookieHashes, CookieHash(cookie))
		}
	}
	faults, silent := make([]error, len(members)), make([]bool, len(members))
	var asking sync.WaitGroup
	for i, n := range members {
		if n.Name == r.cfg.Node || !r.n.IsResponsive(n.Name) {
			continue
		}
		asking.Go(func() {
			answer, err := admin.TryCredentials.Ask(ctx, r.peer(n.Name), shown)
			silent[i] = err != nil
			if err == nil {
				faults[i] = admissionFault(n.Name, answer, authorities)
			}
		})
	}
	asking.Wait()
	for i, n := range members {
		if silent[i] {
			mute = append(mute, n.Name)
		}
	}
	return mute, errors.Join(faults...)
}

// admissionFault returns an error if the peer would refuse this node, or if the given authorities would refuse the peer's certificate.
func admissionFault(peer string, answer admin.CredentialsVerdict, authorities *x509.CertPool) error {
	if answer.Refusal != "" {
		return errors.New(peer + " " + answer.Refusal)
	}
	if authorities == nil {
		return nil
	}
	if err := verifyNode(answer.Chain, authorities); err != nil {
		return fmt.Errorf("the authorities on its disk do not accept the certificate with which %s runs: %w", peer, err)
	}
	return nil
}

// TryCredentials answers another member's RestartCheck: it says whether this node would accept the cookie and the certificate shown.
func (r *RestartCheck) TryCredentials(_ context.Context, shown admin.NodeCredentials) (admin.CredentialsVerdict, error) {
	answer := admin.CredentialsVerdict{Chain: r.n.LinkCertificates().Chain}
	cookies := [][]byte{r.cfg.Cookie}
	if r.cfg.Cookies != nil {
		cookies = r.cfg.Cookies()
	}
	authorities := r.n.LinkAuthorities()
	switch {
	case !slices.ContainsFunc(cookies, func(c []byte) bool {
		return slices.Contains(shown.CookieHashes, CookieHash(c))
	}):
		answer.Refusal = "runs with another cookie"
	case authorities == nil && len(shown.Chain) > 0:
		answer.Refusal = "runs without TLS between nodes"
	case authorities != nil:
		if err := verifyNode(shown.Chain, authorities); err != nil {
			answer.Refusal = "judges by the authorities that it has read at its start, and refuses the certificate: " +
				err.Error()
		}
	}
	return answer, nil
}

// verifyNode verifies a node's certificate for both directions of a link.
func verifyNode(chain [][]byte, authorities *x509.CertPool) error {
	if len(chain) == 0 {
		return errors.New("there is none")
	}
	leaf, err := x509.ParseCertificate(chain[0])
	if err != nil {
		return err
	}
	options := x509.VerifyOptions{Roots: authorities, Intermediates: x509.NewCertPool()}
	for _, der := range chain[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			options.Intermediates.AddCert(c)
		}
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		options.KeyUsages = []x509.ExtKeyUsage{usage}
		if _, err := leaf.Verify(options); err != nil {
			return err
		}
	}
	return nil
}
