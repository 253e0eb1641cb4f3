package management

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"warren/ctl/admin"
)

// knowledge is how current this node's knowledge is. A node that cannot say has no answer to other requests either.
func (r *request) knowledge() admin.Knowledge {
	k, _ := admin.Freshness.Ask(r.Context(), r.node(), admin.None{})
	return k
}

// markStale says in the headers of an answer what the node does not know, since most bodies have no room for it.
func (r *request) markStale(w http.ResponseWriter) {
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

func (r *request) getFreshness() (any, error) {
	k, err := admin.Freshness.Ask(r.Context(), r.node(), admin.None{})
	answer := struct {
		Stale       bool     `json:"stale"`
		Age         *int64   `json:"age_seconds"` // null: from before the node's start
		Unreachable []string `json:"unreachable_nodes"`
		Doubt       string   `json:"doubt"`
	}{Stale: k.Stale, Unreachable: k.UnreachableNodes(), Doubt: k.Doubt()}
	if k.Age >= 0 {
		answer.Age = new(int64(k.Age / time.Second))
	}
	return answer, err
}
