package clienttls

import (
	"cmp"
	"crypto/tls"
	"errors"
	"log/slog"
	"sync"
	"time"

	"warren/dataplane/base/watchdog"
	"warren/dataplane/broker/config"
)

// recheckInterval is the minimum time between two checks for changed files.
const recheckInterval = time.Second

// reloadingConfig is a TLS configuration that is rebuilt when its files change.
type reloadingConfig struct {
	options config.ClientTLS
	log     *slog.Logger
	read    func(timedReader) (*tls.Config, error)

	mu          sync.Mutex
	current     *tls.Config
	lastChecked time.Time
	seen        [3]stamp // the stamps of the files at the last attempt to read them
}

// start reads the files for the first time. atStart and inService are the timedReaders, which read files with a timeout, for the node's
// start and for later checks.
func (f *reloadingConfig) start(read func(timedReader) (*tls.Config, error)) (err error) {
	f.read, f.seen, f.lastChecked = read, atStart.stamps(f.options), time.Now()
	f.current, err = read(atStart)
	return err
}

// newest reads the files again if they have changed.
func (f *reloadingConfig) newest(now time.Time) *tls.Config {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now.Sub(f.lastChecked) < recheckInterval {
		return f.current
	}
	f.lastChecked = now
	seen := inService.stamps(f.options)
	if seen == f.seen {
		return f.current
	}
	f.seen = seen
	changed, err := f.read(inService)
	if errors.Is(err, watchdog.ErrNoAnswer) { // force a retry: the files may be good, and may not change again
		f.seen = [3]stamp{}
	}
	if err != nil {
		f.log.Error("cannot load the changed TLS files; keeping the previous certificates", "error", err)
		return f.current
	}
	f.log.Info("TLS certificates reloaded", "file", cmp.Or(f.options.CertFile, f.options.CACertFile))
	f.current = changed
	return f.current
}

func (d timedReader) stamps(o config.ClientTLS) [3]stamp {
	return [3]stamp{d.stampOf(o.CACertFile), d.stampOf(o.CertFile), d.stampOf(o.KeyFile)}
}
