package management

import (
	"net/http"
	"strings"

	"warren/dataplane/door"
)

// checkSeal refuses changes while the cluster is sealed: the other site would not get them.
func (a *API) checkSeal(e *endpoint, m *method) error {
	reads := m.verb == http.MethodGet || m.right == anybody || strings.HasPrefix(e.path, "what-if/") || strings.HasSuffix(e.path, "/peek")
	if reads || a.cfg.Sealed == nil || !a.cfg.Sealed() {
		return nil
	}
	return &fault{status: http.StatusServiceUnavailable, kind: "sealed", reason: door.ErrSealed.Error()}
}
