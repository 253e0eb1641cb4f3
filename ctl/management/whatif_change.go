package management

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// This file handles what-if/change, the dry run of other requests. It has a path of its own, because a node before 0.9 would ignore an
// unknown header or option, and make the change.

// triable lists the requests whose handlers change nothing under an admin.Review that is a dry run.
var triable = []string{
	"DELETE queues/{vhost}/{name}",
	"DELETE exchanges/{vhost}/{name}",
	"DELETE bindings/{vhost}/e/{source}/{kind}/{destination}/{properties}",
	"DELETE vhosts/{name}",
	"DELETE users/{user}",
	"POST users/{user}/change",
	"PUT permissions/{vhost}/{user}",
	"DELETE permissions/{vhost}/{user}",
	"PUT topic-permissions/{vhost}/{user}",
	"DELETE topic-permissions/{vhost}/{user}/{exchange}",
	"PUT parameters/{component}/{vhost}/{name}",
	"DELETE parameters/{component}/{vhost}/{name}",
	"POST deleted/vhosts/{name}",
	"POST deleted/queues/{vhost}/{name}",
}

// triedChange is the response of what-if/change. Refusal says why the request would fail for another reason than a loss.
type triedChange struct {
	Effects []info.Effect `json:"effects"`
	Refusal string        `json:"refusal,omitempty"`
}

// tryChange answers with the effects of the request that the body describes. The user needs the rights for that request.
func (r *request) tryChange() (any, error) {
	tried, m, err := r.describedRequest()
	if err == nil {
		err = tried.authorise(m)
	}
	if err != nil {
		return nil, err
	}
	review := &admin.Review{DryRun: true, Effects: []info.Effect{}}
	tried.Request = tried.WithContext(admin.WithReview(r.Context(), review))
	_, err = m.run(tried)
	switch {
	case err == nil || admin.CodeOf(err) == admin.CodeUnaccepted:
		return triedChange{Effects: review.Effects}, nil
	case faultOf(err).status >= http.StatusInternalServerError:
		return nil, err
	}
	refused := faultOf(err)
	if detail, named := refused.more["detail"].(string); named {
		return triedChange{Effects: review.Effects, Refusal: detail}, nil // it names the missing permission
	}
	return triedChange{Effects: review.Effects, Refusal: refused.reason}, nil
}

// describedRequest returns the request that the keys "method", "path" and "body" of r's body describe.
func (r *request) describedRequest() (*request, *method, error) {
	b, err := r.body()
	if err == nil {
		err = b.requireKeys("method", "path")
	}
	var verb, target string
	if err == nil {
		verb, err = b.text("method")
	}
	if err == nil {
		target, err = b.text("path")
	}
	if err != nil {
		return nil, nil, err
	}
	path, query, _ := strings.Cut(target, "?")
	e, values := r.api.router.find(path)
	if e == nil || !slices.Contains(triable, verb+" "+e.path) {
		return nil, nil, badRequest("%.20s %.200s has no dry run here; deletions, undeletions, and changes of parameters and rights have one", verb, path)
	}
	m, tried := e.method(verb), *r
	tried.Request = r.Clone(r.Context())
	tried.Method, tried.URL = verb, &url.URL{Path: path, RawQuery: query}
	tried.path, tried.raw, tried.right = values, b["body"], m.right
	return &tried, m, nil
}
