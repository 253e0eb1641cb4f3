package management

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/definitions"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// applyPath is the route of "warren apply".
const applyPath = "apply"

// applyOptions are the keys that the route's query may have.
var applyOptions = []string{"dry_run", "prune", "accept", "owner", "vhost", "map_nodes"}

// timeLimit returns how long a request to an endpoint may take. Applying a file may alter or delete thousands of queues.
func timeLimit(e *endpoint) time.Duration {
	if e.path == applyPath {
		return admin.MaxTimeout
	}
	return requestTimeout
}

// applyTopology makes the cluster match the file of definitions in the request's body. A dry run answers with the report even if the file
// would be refused.
func (r *request) applyTopology() (any, error) {
	a, err := applyRequestOf(r.URL.RawQuery)
	if err != nil {
		return nil, badRequest("%v", err)
	}
	text, err := r.uploadedFile()
	if err == nil {
		err = r.admitImport(text)
	}
	if err != nil {
		return nil, err
	}
	if _, err := definitions.Parse(text); err != nil {
		return nil, badRequest("%v", err)
	}
	if a.File.Packed, err = admin.PackDefinitions(text); err != nil {
		return nil, err
	}
	report, err := admin.ApplyTopology.Ask(r.Context(), r.node(), a)
	if err != nil || a.File.DryRun || report.Outcome != admin.ApplyRefused {
		return report, err
	}
	return nil, &fault{
		status: http.StatusConflict, kind: "refused", reason: "nothing was changed; the report has the refusals and the losses that are not accepted",
		more: map[string]any{"report": report},
	}
}

// applyRequestOf reads the options in a query. It refuses all that it does not understand, because a mistyped dry_run must not make the change.
func applyRequestOf(rawQuery string) (a admin.ApplyRequest, _ error) {
	query, err := url.ParseQuery(rawQuery)
	if err != nil {
		return a, fmt.Errorf("the query cannot be read: %w", err)
	}
	for _, key := range slices.Sorted(maps.Keys(query)) {
		switch {
		case !slices.Contains(applyOptions, key):
			return a, fmt.Errorf("unknown option %q; the options are %s", key, strings.Join(applyOptions, ", "))
		case len(query[key]) > 1:
			return a, fmt.Errorf("the option %s is given more than once", key)
		}
	}
	for key, flag := range map[string]*bool{"dry_run": &a.File.DryRun, "prune": &a.Prune} {
		value := query.Get(key)
		if query.Has(key) && value != "true" && value != "false" {
			return a, fmt.Errorf("%s must be true or false, not %q", key, value)
		}
		*flag = value == "true"
	}
	a.Owner, a.File.VHost = admin.DefaultOwner, query.Get("vhost")
	if query.Has("owner") {
		a.Owner = query.Get("owner")
	}
	if a.Accept, err = info.ParseAccepted(query.Get("accept")); err != nil {
		return a, fmt.Errorf("accept: %w", err)
	}
	if a.File.MapNodes, err = config.ParseNodeMap(query.Get("map_nodes")); err != nil {
		return a, fmt.Errorf("map_nodes: %w", err)
	}
	return a, nil
}
