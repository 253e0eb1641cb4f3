package management

import (
	"net/http"
	"strings"

	"warren/dataplane/door"
)

// checkSeal refuses requests that change something while the cluster is sealed. A cluster is sealed during and after a switch to its
// standby site, which would not receive the changes.
func (a *API) checkSeal(e *endpoint, m *method) error {
	reads := m.verb == http.MethodGet || m.right == anyUser || strings.HasPrefix(e.path, "what-if/") || strings.HasSuffix(e.path, "/peek")
	if reads || a.cfg.Sealed == nil || !a.cfg.Sealed() {
		return nil
	}
	return &fault{status: http.StatusServiceUnavailable, kind: "sealed", reason: door.ErrSealed.Error()}
}
