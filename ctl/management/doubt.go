package management

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"warren/ctl/admin"
)

// knowledge returns how current this node's view of the cluster is: whether it has lost the majority, and which nodes it cannot reach. It
// ignores an error, because the request itself will then fail too.
func (r *request) knowledge() admin.ClusterVisibility {
	k, _ := admin.GetClusterVisibility.Ask(r.Context(), r.node(), admin.None{})
	return k
}

// setStalenessHeaders adds response headers that warn of an outdated view or of unreachable nodes, since most response bodies have no field for that.
func (r *request) setStalenessHeaders(w http.ResponseWriter) {
	k := r.knowledge()
	switch {
	case k.Stale && k.Age < 0:
		w.Header().Set("Warren-Knowledge-Age", "unknown")
	case k.Stale:
		w.Header().Set("Warren-Knowledge-Age", strconv.FormatInt(int64(k.Age/time.Second), 10))
	}
	if nodes := k.UnreachableNodes(); len(nodes) > 0 {
		w.Header().Set("Warren-Unreachable-Nodes", strings.Join(nodes, ", "))
	}
}

// getFreshness handles GET /api/freshness, which returns the same information in the body.
func (r *request) getFreshness() (any, error) {
	k, err := admin.GetClusterVisibility.Ask(r.Context(), r.node(), admin.None{})
	answer := struct {
		Stale       bool     `json:"stale"`
		Age         *int64   `json:"age_seconds"` // null if the node's view dates from before its start
		Unreachable []string `json:"unreachable_nodes"`
		Doubt       string   `json:"doubt"`
	}{Stale: k.Stale, Unreachable: k.UnreachableNodes(), Doubt: k.Warning()}
	if k.Age >= 0 {
		answer.Age = new(int64(k.Age / time.Second))
	}
	return answer, err
}
