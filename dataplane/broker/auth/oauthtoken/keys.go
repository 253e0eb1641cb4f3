package oauthtoken

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"warren/dataplane/base/files/textfile"
	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/broker/config"
)

const (
	// keyCacheTTL is how long the issuer's keys are cached before they are fetched again.
	keyCacheTTL = time.Hour
	// minFetchInterval is the minimum time between two fetches from the issuer, however many unknown keys tokens name.
	minFetchInterval = 10 * time.Second
	// fetchTimeout is the timeout of a request to the issuer.
	fetchTimeout = 5 * time.Second
	maxKeys      = 1000 // the most keys that the issuer may publish
)

// ErrKeys: the issuer of the tokens could not be asked for its keys.
var ErrKeys = errors.New("the issuer's keys are unavailable")

// keys holds the public keys that tokens may be signed with: those from files, and a cache of the issuer's. A caller that needs a cached
// key does not wait for another caller's fetch.
type keys struct {
	cfg    config.OAuth2
	log    *slog.Logger
	client *http.Client
	own    map[string]any // from files
	asking chan struct{}  // a lock that is held while the issuer is asked

	mu      sync.Mutex
	issued  publication // the issuer's keys, as last fetched
	got     time.Time   // when issued was fetched
	asked   time.Time   // when the last fetch was attempted
	failure error       // the error of the last attempt
}

func newKeys(cfg config.OAuth2, log *slog.Logger) (*keys, error) {
	k := &keys{cfg: cfg, log: log, own: map[string]any{}, asking: make(chan struct{}, 1)}
	for name, path := range cfg.SigningKeys {
		text, err := textfile.ReadPEM(path)
		if err != nil {
			return nil, fmt.Errorf("auth_oauth2.signing_keys.%s: %w", name, err)
		}
		if k.own[name], err = publicKey(text); err != nil {
			return nil, fmt.Errorf("auth_oauth2.signing_keys.%s: read %s: %w", name, path, err)
		}
	}
	secure, err := clienttls.OpenService("auth_oauth2.https", cfg.TLS.WithCA(cfg.CAFile), log)
	if err != nil {
		return nil, err
	}
	k.client = &http.Client{
		Transport: secure.Transport(&http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}), Timeout: fetchTimeout,
		CheckRedirect: func(r *http.Request, via []*http.Request) error {
			if r.URL.Scheme != "https" || len(via) > 3 {
				return errors.New("the issuer redirects to a URL without TLS, or too many times")
			}
			return nil
		},
	}
	return k, nil
}

// publicKey reads a PEM file with a public key or a certificate.
func publicKey(text []byte) (any, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("it is not a PEM file")
	}
	switch block.Type {
	case "CERTIFICATE":
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%w; a file with the public key alone will do (openssl x509 -pubkey -noout)", err)
		}
		return cert.PublicKey, nil
	case "RSA PUBLIC KEY":
		return x509.ParsePKCS1PublicKey(block.Bytes)
	case "PUBLIC KEY":
		return x509.ParsePKIXPublicKey(block.Bytes)
	}
	return nil, fmt.Errorf("it has a %s, not a public key", strings.ToLower(block.Type))
}

// find returns the key with an id.
func (k *keys) find(ctx context.Context, id string) (any, error) {
	if key := k.own[id]; key != nil {
		return key, nil
	}
	if k.cfg.Issuer == "" && k.cfg.JWKS == "" {
		return nil, fmt.Errorf("there is no auth_oauth2.signing_keys.%s, with which the token is signed", clip(id))
	}
	key, current, _ := k.cachedKey(id)
	if key != nil && current {
		return key, nil
	}
	if key != nil { // the cached key is stale: one caller refreshes it, and the others still use it
		select {
		case k.asking <- struct{}{}:
		default:
			return key, nil
		}
	} else {
		select {
		case k.asking <- struct{}{}:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %w", ErrKeys, ctx.Err())
		}
	}
	defer func() { <-k.asking }()
	if key, current, _ := k.cachedKey(id); key != nil && current {
		return key, nil
	}
	k.refresh(ctx)
	key, _, err := k.cachedKey(id)
	switch {
	case key != nil:
		return key, nil
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrKeys, err)
	}
	if why := k.cachedPublication().unreadable[id]; why != nil {
		return nil, fmt.Errorf("the issuer's key %q, with which the token is signed, cannot be read: %w", clip(id), why)
	}
	return nil, fmt.Errorf("the issuer has no key %q, with which the token is signed", clip(id))
}

// cachedKey returns the cached key with an id, whether the cache is still fresh, and the error of the last fetch.
func (k *keys) cachedKey(id string) (key any, current bool, failure error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.issued.keys[id], time.Since(k.got) < keyCacheTTL, k.failure
}

// cachedPublication returns the issuer's last answer.
func (k *keys) cachedPublication() publication {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.issued
}

// refresh fetches the issuer's keys, unless that was tried within minFetchInterval. If the fetch fails, the cached keys stay in use. The caller
// holds asking.
func (k *keys) refresh(ctx context.Context) {
	k.mu.Lock()
	recent := !k.asked.IsZero() && time.Since(k.asked) < minFetchInterval
	k.mu.Unlock()
	if recent {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fetchTimeout) // others wait for the answer, too
	defer cancel()
	issued, err := k.fetch(ctx)
	if err != nil {
		k.log.Warn("cannot fetch the token issuer's keys; keeping the known ones", "error", err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.asked, k.failure = time.Now(), err
	if err == nil {
		k.issued, k.got = issued, k.asked
	}
}
