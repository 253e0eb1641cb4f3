package accounts

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"sync"
	"time"
)

// maxCacheEntries limits the entries in the cache of external services' answers.
const maxCacheEntries = 10_000

// approvals is the node's cache of the logins and permissions that external services have recently allowed. A refused request is always asked
// again.
type approvals struct {
	ttl  time.Duration
	salt [32]byte

	mu  sync.Mutex
	all map[[32]byte]cacheEntry
	// refused records when each permission was last refused, so that no other login keeps that permission through an outage of the service.
	refused map[[32]byte]time.Time
	// generation is incremented whenever entries are forgotten. Its value is the current era. The answer to a request that began in an
	// earlier era is not cached, because that answer may predate a revocation.
	generation uint64
}

type cacheEntry struct {
	account *Account // the account that may log in, or that has the permission
	until   time.Time
}

func newApprovals(ttl time.Duration) (*approvals, error) {
	m := &approvals{ttl: ttl, all: map[[32]byte]cacheEntry{}, refused: map[[32]byte]time.Time{}}
	if _, err := rand.Read(m.salt[:]); err != nil {
		return nil, fmt.Errorf("generate random bytes: %w", err)
	}
	return m, nil
}

// key hashes the parts of a request with a salt, so that the cache holds no password.
func (m *approvals) key(parts ...string) (key [32]byte) {
	h := sha256.New()
	_, _ = h.Write(m.salt[:]) // writing to a hash never fails
	for _, p := range parts {
		_, _ = fmt.Fprintf(h, "%d:", len(p))
		_, _ = io.WriteString(h, p)
	}
	h.Sum(key[:0])
	return key
}

// get returns a cached account and its expiry, or nil if there is none.
func (m *approvals) get(key [32]byte) (*Account, time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.all[key]; time.Now().Before(r.until) {
		return r.account, r.until
	}
	return nil, time.Time{}
}

// refuse records that the permission with this key has just been refused; see the field refused.
func (m *approvals) refuse(key [32]byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.refused) >= maxCacheEntries {
		clear(m.refused)
	}
	m.refused[key] = time.Now()
}

func (m *approvals) refusedSince(key [32]byte, since time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.refused[key].After(since)
}

func (m *approvals) currentEra() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.generation
}

// forget drops the answers about some users.
func (m *approvals) forget(about func(user string) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.generation++
	maps.DeleteFunc(m.all, func(_ [32]byte, r cacheEntry) bool { return about(r.account.Name) })
}

// put caches an account that was requested in the given era, and returns the entry's expiry.
func (m *approvals) put(key [32]byte, a *Account, era uint64) time.Time {
	now := time.Now()
	if m.ttl == 0 {
		return now
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if era != m.generation {
		return now
	}
	if len(m.all) >= maxCacheEntries {
		for k, r := range m.all {
			if now.After(r.until) {
				delete(m.all, k)
			}
		}
		if len(m.all) >= maxCacheEntries {
			clear(m.all)
		}
	}
	m.all[key] = cacheEntry{a, now.Add(m.ttl)}
	return now.Add(m.ttl)
}
