package clienttls

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"warren/dataplane/broker/config"
)

const (
	maxListBytes = 32 << 20
	maxFetched   = 256 // how many URLs' lists are cached
	// refetchAfter is how long a downloaded list is used before it is fetched again, and retryAfter the same after a failure.
	refetchAfter = 5 * time.Minute
	retryAfter   = 10 * time.Second
)

// revocation checks verified certificate chains against revocation lists (CRLs). A nil revocation accepts every chain.
type revocation struct {
	mode        string // which certificates need a list (crl_check)
	log         *slog.Logger
	directories []*directory[*revocationList]
	client      *http.Client // nil: no list is downloaded

	unknownIssuers sync.Map // the issuers for which a warning was logged

	fetching singleflight.Group
	mu       sync.Mutex
	fetched  map[string]fetchedLists // by URL
}

// fetchedLists is the cached result of the downloads from one URL. The next download is due at until.
type fetchedLists struct {
	lists   []*revocationList
	partial []*revocationList // the readable lists of a later download that was damaged
	until   time.Time
}

func (f fetchedLists) all() []*revocationList { return slices.Concat(f.lists, f.partial) }

func newRevocation(o config.ClientTLS, log *slog.Logger) (*revocation, error) {
	if o.Revocation == "" {
		return nil, nil
	}
	r := &revocation{mode: o.Revocation, log: log, fetched: map[string]fetchedLists{}}
	for _, path := range o.RevocationLists.Directories {
		d, err := openDirectory(path, r.parse, keepLast, log)
		if err != nil {
			return nil, fmt.Errorf("warren.crl.directories: %w", err)
		}
		r.directories = append(r.directories, d)
	}
	if timeout := o.RevocationLists.FetchTimeout; timeout > 0 {
		r.client = &http.Client{Timeout: timeout, Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}}
	}
	return r, nil
}

var errRevoked = errors.New("is revoked")

// check accepts a peer if one of its chains has the lists that it needs, and none has a revoked certificate.
// authorities are those of cacertfile.
func (r *revocation) check(chains [][]*x509.Certificate, authorities ...*x509.Certificate) (err error) {
	if r == nil {
		return nil
	}
	passed := false
	for _, chain := range chains {
		if err = r.checkChain(chain, authorities); errors.Is(err, errRevoked) {
			return err
		}
		passed = passed || err == nil
	}
	if passed {
		return nil
	}
	return err
}

// checkChain checks each certificate of one chain, or only the first in the mode RevocationPeer. It requires no list for the last
// certificate, which is trusted unless a list revokes it. In the mode RevocationBestEffort, a missing or damaged list is no error.
func (r *revocation) checkChain(chain, authorities []*x509.Certificate) (missing error) {
	for i, cert := range chain {
		if i > 0 && r.mode == config.RevocationPeer {
			break
		}
		var issuer *x509.Certificate
		if i+1 < len(chain) {
			issuer = chain[i+1]
		}
		revoked, covered := r.lookUp(cert, issuer, authorities)
		if revoked {
			return fmt.Errorf("the certificate of %s %w", formatName(cert.RawSubject), errRevoked)
		}
		if file, _ := r.damagedListOf(cert); missing == nil && file != "" && issuer != nil && r.mode != config.RevocationBestEffort {
			missing = fmt.Errorf("a revocation list of %s in %s is damaged (crl_check)", formatName(cert.RawIssuer), file)
		}
		if missing == nil && !covered && issuer != nil && r.mode != config.RevocationBestEffort {
			missing = fmt.Errorf("there is no current revocation list of %s (crl_check)", formatName(cert.RawIssuer))
		}
	}
	return missing
}

// isRevokedBy reports whether one of the lists, or the remains of a damaged one, revokes cert. It ignores the lists' signatures and dates,
// because a match can only refuse a client.
func (r *revocation) isRevokedBy(cert *x509.Certificate, lists []*revocationList) bool {
	e := entryOf(cert)
	_, inRemains := r.damagedListOf(cert)
	return inRemains || slices.ContainsFunc(lists, func(l *revocationList) bool { return l.names(e) })
}

// coveringLists returns the valid lists that cover a certificate, and so can prove that it is not revoked. complete says whether together they
// cover all reasons for revocation.
func (r *revocation) coveringLists(cert, issuer *x509.Certificate, lists []*revocationList, authorities []*x509.Certificate,
) (found []*revocationList, complete bool) {
	var covered reasons
	issuerKey := nameKey(cert.Issuer)
	for _, l := range lists {
		coverage := l.coverage(cert) // the reasons for revocation for which the list covers cert; 0: none
		if coverage == 0 && l.issuerKey != issuerKey {
			continue
		}
		signers := r.authoritiesNamed(l.issuerKey, issuer, authorities)
		if l.issuerKey == issuerKey {
			signers = append(signers, issuer)
		}
		switch why := l.whyUnusable(time.Now()); {
		case !l.signedByOneOf(signers, r.log):
		case why != "":
			l.warnOnce(r.log, why)
		case l.delta:
			l.warnOnce(r.log, "it has only the changes since another list")
		case coverage == 0:
			l.warnOnce(r.log, "it is for another kind of certificate, or another distribution point")
		default:
			found = append(found, l)
			covered |= coverage
		}
	}
	return found, covered == allReasons
}

// authoritiesNamed returns the authorities other than issuer that may sign revocation lists under the name key: an authority with a renewed
// key, or one that issues lists for others.
func (r *revocation) authoritiesNamed(key string, issuer *x509.Certificate, all []*x509.Certificate) (named []*x509.Certificate) {
	for _, c := range all {
		if !c.Equal(issuer) && nameKey(c.Subject) == key && !r.isRevokedBy(c, r.stored()) {
			named = append(named, c)
		}
	}
	return named
}

// lookUp reports whether cert is revoked, and whether valid lists cover it. issuer is nil if cert is the last of its chain.
func (r *revocation) lookUp(cert, issuer *x509.Certificate, authorities []*x509.Certificate) (revoked, covered bool) {
	lists := r.listsFor(cert)
	// A delta list has only the changes since a base list. It can revoke a certificate, but cannot cover one.
	deltas := deltaAddresses(cert.Extensions)
	var found []*revocationList
	if issuer != nil {
		found, covered = r.coveringLists(cert, issuer, lists, authorities)
		for _, l := range found {
			deltas = append(deltas, deltaAddresses(l.Extensions)...)
		}
	}
	lists = append(lists, r.downloaded(deltas)...)
	for _, base := range found {
		isItsDelta := func(l *revocationList) bool { return l.delta && l.issuerKey == base.issuerKey }
		if len(deltas) > 0 && !slices.ContainsFunc(lists, isItsDelta) {
			base.warnOnce(r.log, "its authority publishes delta lists, and the node has none")
		}
	}
	return r.isRevokedBy(cert, lists), covered
}

// parse is parseLists, and also warns of lists that are of limited use for every client.
func (r *revocation) parse(content []byte) ([]*revocationList, error) {
	lists, err := parseLists(content)
	for _, l := range lists {
		switch why := l.whyUnusable(time.Now()); {
		case why != "":
			l.warnOnce(r.log, why)
		case reasonsOf(l.scope.Reasons) != allReasons:
			l.warnOnce(r.log, "it is only for some reasons of revocation")
		}
	}
	return lists, err
}

// damagedListOf returns a file with a damaged list of cert's issuer that the node has never read intact, as after a restart. That list may be
// the newest. named says whether the remains of any damaged list revoke cert.
func (r *revocation) damagedListOf(cert *x509.Certificate) (file string, named bool) {
	for _, d := range r.directories {
		for name, f := range d.currentFaults() {
			var damaged *damage
			if !errors.As(f.err, &damaged) {
				continue
			}
			ofIssuer, names := damaged.concerns(cert)
			named = named || names
			if ofIssuer && !f.oldContentsKept {
				file = name
			}
		}
	}
	return file, named
}

// listsFor returns the stored lists and those downloaded from cert's distribution points. cert must be trusted, or signed by a trusted
// authority.
func (r *revocation) listsFor(cert *x509.Certificate) []*revocationList {
	return append(r.stored(), r.downloaded(cert.CRLDistributionPoints)...)
}

// stored returns the lists in the configured directories.
func (r *revocation) stored() (all []*revocationList) {
	for _, d := range r.directories {
		all = append(all, d.current()...)
	}
	return all
}

// downloaded returns the lists at those URLs that use HTTP, if downloads are enabled. Concurrent callers share one download.
func (r *revocation) downloaded(urls []string) (all []*revocationList) {
	for _, url := range urls {
		if r.client != nil && strings.HasPrefix(strings.ToLower(url), "http") {
			lists, _, _ := r.fetching.Do(url, func() (any, error) { return r.cached(url), nil })
			all = append(all, lists.([]*revocationList)...)
		}
	}
	return all
}

// cached returns the lists at a URL, and downloads them if the cached ones are too old. While the download fails, the last lists stay in
// use.
func (r *revocation) cached(url string) []*revocationList {
	r.mu.Lock()
	f := r.fetched[url]
	r.mu.Unlock()
	if time.Now().Before(f.until) {
		return f.all()
	}
	lists, err := r.download(url)
	f.until = time.Now().Add(retryAfter)
	if err != nil {
		r.log.Warn("cannot fetch a certificate revocation list", "url", url, "error", err)
		if len(lists) > 0 {
			f.partial = lists
		}
	} else {
		f.lists, f.partial = lists, nil
		if !slices.ContainsFunc(lists, expiresSoon) {
			f.until = time.Now().Add(refetchAfter)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fetched[url] = f
	if len(r.fetched) > maxFetched {
		delete(r.fetched, r.stalest(url))
	}
	return f.all()
}

// stalest returns the URL, other than except, whose cache entry expires first. The caller holds mu.
func (r *revocation) stalest(except string) (address string) {
	for url, f := range r.fetched {
		if url != except && (address == "" || f.until.Before(r.fetched[address].until)) {
			address = url
		}
	}
	return address
}

func expiresSoon(l *revocationList) bool { return time.Until(l.NextUpdate) < refetchAfter }

func (r *revocation) download(url string) ([]*revocationList, error) {
	answer, err := r.client.Get(url)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the answer has status %d", answer.StatusCode)
	}
	content, err := io.ReadAll(io.LimitReader(answer.Body, maxListBytes+1))
	if err != nil {
		return nil, err
	}
	if len(content) > maxListBytes {
		return nil, fmt.Errorf("the answer has more than %d MiB, which is the limit", maxListBytes>>20)
	}
	return r.parse(content)
}
