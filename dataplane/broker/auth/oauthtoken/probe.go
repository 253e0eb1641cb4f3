package oauthtoken

import (
	"context"
	"errors"
	"time"
)

// Probe asks the issuers for their keys, and returns the first failure. usable is true if all tokens can still be checked, because every
// resource server whose issuer has failed has cached keys or keys from files. some is true if that holds for at least one resource server.
func (v *Verifier) Probe(ctx context.Context) (usable, some bool, failure error) {
	usable = true
	for _, server := range append([]*Verifier{v}, v.otherServers...) {
		if server.cfg.ResourceServer == "" {
			continue
		}
		known, err := server.keys.probe(ctx)
		if failure == nil {
			failure = err
		}
		usable = usable && (known || err == nil)
		some = some || known || err == nil
	}
	return usable, some, failure
}

// probe fetches the issuer's keys, and reports whether any keys are known. It does not count towards minFetchInterval, so that a token with a new
// key still triggers a fetch at once.
func (k *keys) probe(ctx context.Context) (known bool, err error) {
	if k.cfg.Issuer == "" && k.cfg.JWKS == "" {
		return true, nil
	}
	began := time.Now()
	issued, err := k.fetch(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	if err == nil && !k.got.After(began) { // otherwise a login has brought newer keys meanwhile
		k.issued, k.got, k.failure = issued, time.Now(), nil
	}
	known = len(k.own)+len(k.issued.keys) > 0
	if !known && err == nil {
		err = errors.New("the issuer offers no key for signatures")
	}
	return known, err
}
