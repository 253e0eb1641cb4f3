package node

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
	"warren/ctl/launch"
	"warren/ctl/locate"
	"warren/ctl/redact"
	"warren/dataplane/broker"
	"warren/dataplane/link"
	"warren/dataplane/stall"
	"warren/metadata/state"
)

// Would this node come back after a stop? The doctor, the gates and what-if all go by comebackFaults.

// comebackPatience is for the definitions, and again for the peers. It leaves the doctor, which waits for
// reportTimeout, time for its other questions.
const comebackPatience = time.Second

// startFilesPatience is for reading the files of the next start, whose file system may hang.
const startFilesPatience = 3 * time.Second

var comebackCosts = map[string]string{
	admin.TLSStopsStart: " would not start again with its files as they are now ('warren doctor' says why)",
	admin.TLSDistrusted: " would not be let back into the cluster with its certificate and cookie ('warren doctor' says why)",
	admin.TLSUnserving:  " would turn all clients away after its start ('warren doctor' says why)",
}

// restartCosts says in clauses which of these nodes would not be back after a stop, and which could not tell.
func (a *adapter) restartCosts(ctx context.Context, nodes ...string) (costs, unchecked []string) {
	for _, node := range nodes {
		if node != a.cfg.Node && !a.n.Hears(node) {
			continue // it is gone already
		}
		faults, err := a.comebackFaultsOf(ctx, node)
		if err != nil {
			unchecked = append(unchecked, "whether "+node+" would start again, which it did not say")
		}
		for _, f := range faults {
			if cost, ok := comebackCosts[f.Kind]; ok && !slices.Contains(costs, node+cost) {
				costs = append(costs, node+cost)
			}
			if f.Kind == admin.TLSUnchecked || f.Kind == admin.TLSUntried {
				unchecked = append(unchecked, f.Text)
			}
		}
	}
	return costs, unchecked
}

func (a *adapter) comebackFaultsOf(ctx context.Context, node string) ([]admin.TLSFault, error) {
	if node == a.cfg.Node {
		return a.comebackFaults(ctx, reportTimeout), nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return admin.TLSFaults.All(ctx, a.peer(node), admin.None{})
}

// comebackFaults reads the files with the code of check-config, and asks the running nodes whether they would let
// this one in. patience is for each of the two.
func (a *adapter) comebackFaults(ctx context.Context, patience time.Duration) []admin.TLSFault {
	guard := new(stall.Guard)
	if a.web != nil {
		guard = &a.web.startFiles
	}
	all, err := stall.Get(guard, "", 2*patience+startFilesPatience, func() ([]admin.TLSFault, error) {
		return a.tryComeback(ctx, patience), nil
	})
	if err != nil {
		return []admin.TLSFault{{Kind: admin.TLSStopsStart, Text: "A file system with its configuration, cookie or certificates does not answer"}}
	}
	return all
}

func (a *adapter) tryComeback(ctx context.Context, patience time.Duration) (all []admin.TLSFault) {
	add := func(kind string, err error) {
		if err != nil {
			text := strings.ReplaceAll("\n"+err.Error(), "\nError: ", "\n")[1:] // some are worded for a terminal
			all = append(all, admin.TLSFault{Kind: kind, Text: redact.Text(text)})
		}
	}
	quiet := slog.New(slog.DiscardHandler)
	if a.cfg.NextStart == nil { // only the files of TLS are on disk
		add(admin.TLSStopsStart, errors.Join(a.n.CheckFiles(), checkHTTPS(a.cfg.Config, quiet)))
		add(admin.TLSDistrusted, checkInternodeTrust(a.cfg.Config, a.n.InternodeAddress()))
		return all
	}
	next, err := a.cfg.NextStart()
	if err != nil {
		add(admin.TLSStopsStart, err)
		return all
	}
	next.Log, next.Machine = quiet, a.cfg.Machine
	settings := brokerSettings(next)
	known, ofDefinitions := a.checkNextDefinitions(ctx, settings, next.ConfigFiles, patience)
	if !known {
		all = append(all, admin.TLSFault{Kind: admin.TLSUntried, Text: "whether " + a.cfg.Node +
			" could load its definitions at its next start, which it has not finished trying"})
	}
	add(admin.TLSStopsStart, errors.Join(checkSettings(settings, next.CookieFile), ofDefinitions))
	members := a.n.Masters.OutlookOf().Nodes
	err = errors.Join(checkInternodeTrust(next.Config, settings.InternodeAddress()),
		checkCookieKept(next.CookieKnown, next.CookieFile, len(members)))
	if err == nil {
		asking, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		var mute []string
		if mute, err = a.checkAdmission(asking, next, members); len(mute) > 0 {
			all = append(all, admin.TLSFault{Kind: admin.TLSUnchecked, Text: "whether " + strings.Join(mute, " and ") +
				" would let " + a.cfg.Node + " in again, which a node that is slow or has an older version does not say"})
		}
	}
	add(admin.TLSDistrusted, err)
	if !a.failsHandshakes() { // else the stop makes nothing worse
		add(admin.TLSUnserving, checkHandshakes(settings))
	}
	return all
}

func (a *adapter) failsHandshakes() bool {
	return slices.ContainsFunc(refusalsOfPorts(describeProspects(a.n.ListenerProspects()), false), func(r admin.Refusal) bool {
		return r.Kind == admin.RefusalCertificate
	})
}

// checkNextDefinitions tries the definitions of the next start on the metadata of now. Large ones take seconds, and a
// node that lets the doctor wait counts as silent, so the result may be unknown.
func (a *adapter) checkNextDefinitions(
	ctx context.Context, settings broker.Config, configFiles []string, patience time.Duration,
) (known bool, _ error) {
	if !settings.LoadsDefinitions() {
		return true, nil
	}
	if a.web == nil {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	about := fmt.Sprint(stampsOf(settings.Definitions))
	if settings.DefinitionsServer.URL != "" { // the server is asked again each minute
		about += fmt.Sprint(time.Now().Truncate(time.Minute).Unix())
	}
	for _, file := range configFiles { // limits and rules for passwords decide, too
		about += fmt.Sprint(stampsOf(file))
	}
	return a.web.definitions.of(ctx, about, func() error { return a.tryDefinitions(context.WithoutCancel(ctx), settings) })
}

func (a *adapter) tryDefinitions(ctx context.Context, settings broker.Config) error {
	definitions, err := definitionsToLoad(ctx, settings.Config)
	if err != nil || len(definitions) == 0 || settings.Witness {
		return err
	}
	mark, imported := importMark(definitions, settings.Config), false
	a.n.View(func(s *state.State) { imported = settings.DefinitionsOnce && hasMark(s, mark) })
	if imported {
		return nil
	}
	return rehearseImport(settings, a.n.View, definitions, excusedAtStart)
}

// stampsOf changes with a file, or with the files of a directory.
func stampsOf(path string) (stamps []string) {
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

// checkAdmission asks the running nodes, which judge by the authorities that they have read at their own starts.
// Those that do not say are mute. They forbid no stop, or no upgrade could get past an older node.
func (a *adapter) checkAdmission(ctx context.Context, next launch.Config, members []*state.Node) (mute []string, _ error) {
	var shown admin.NodeCredentials
	var authorities *x509.CertPool
	if files := next.Config.Internode.TLS; files.On() {
		server, _, unread := link.TLSFiles{CA: files.CACertFile, Cert: files.CertFile, Key: files.KeyFile}.Load()
		if unread != nil {
			return nil, nil // checkSettings reports it
		}
		shown.Chain, authorities = server.Certificates[0].Certificate, server.ClientCAs
	}
	second, _ := locate.ReadCookie(next.CookieFile + locate.NextSuffix) // a start does without one that it cannot use
	for _, cookie := range [][]byte{next.Cookie, second, []byte(strings.TrimSpace(os.Getenv(nextCookieVariable)))} {
		if len(cookie) > 0 {
			shown.CookieHashes = append(shown.CookieHashes, cookieHash(cookie))
		}
	}
	faults, silent := make([]error, len(members)), make([]bool, len(members))
	var asking sync.WaitGroup
	for i, n := range members {
		if n.Name == a.cfg.Node || !a.n.Hears(n.Name) {
			continue
		}
		asking.Go(func() {
			answer, err := admin.TryCredentials.Ask(ctx, a.peer(n.Name), shown)
			if silent[i] = err != nil; err == nil {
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

func admissionFault(peer string, answer admin.Admission, authorities *x509.CertPool) error {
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

func (a *adapter) tryCredentials(_ context.Context, shown admin.NodeCredentials) (admin.Admission, error) {
	answer := admin.Admission{Chain: a.n.LinkCertificates().Chain}
	cookies := [][]byte{a.cfg.Cookie}
	if a.cfg.Cookies != nil {
		cookies = a.cfg.Cookies()
	}
	authorities := a.n.LinkAuthorities()
	switch {
	case !slices.ContainsFunc(cookies, func(c []byte) bool { return slices.Contains(shown.CookieHashes, cookieHash(c)) }):
		answer.Refusal = "runs with another cookie"
	case authorities == nil && len(shown.Chain) > 0:
		answer.Refusal = "runs without TLS between nodes"
	case authorities != nil:
		if err := verifyNode(shown.Chain, authorities); err != nil {
			answer.Refusal = "judges by the authorities that it has read at its start, and refuses the certificate: " + err.Error()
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
