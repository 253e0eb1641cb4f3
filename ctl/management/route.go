package management

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// right is what a user must have for a request: a user tag, combined with the flags below.
type right uint8

const (
	// ofVHost also requires permissions in the virtual host of the path.
	ofVHost right = 1 << 7
	// secret marks a response that contains passwords or their hashes. The node sends it only after the metadata leader has confirmed the
	// user's rights.
	secret right = 1 << 6
)

// The rights that endpoints require.
const (
	anyUser        = right(noLogin)
	user           = right(management)
	inVHost        = right(management) | ofVHost
	policies       = right(policymaker)
	policyInVHost  = right(policymaker) | ofVHost
	monitor        = right(monitoring)
	monitorInVHost = right(monitoring) | ofVHost
	admins         = right(administrator)
)

func (r right) tag() tag { return tag(r &^ (ofVHost | secret)) }

func (r right) vhost() bool { return r&ofVHost != 0 }

// tag is one of RabbitMQ's user tags. The function has decides which tags imply others.
type tag uint8

const (
	noLogin tag = iota // no login
	management
	policymaker
	monitoring
	administrator
)

// String implements fmt.Stringer.
func (t tag) String() string {
	return [...]string{"none", "management", "policymaker", "monitoring", "administrator"}[t]
}

// endpoint is a path below /api with its HTTP methods. A segment in braces is a parameter, and {vhost} must name an existing virtual host.
type endpoint struct {
	path    string
	methods []method
}

type method struct {
	verb  string
	right right
	about string // for the documentation
	run   func(*request) (any, error)
}

func get(r right, about string, run func(*request) (any, error)) method {
	return method{http.MethodGet, r, about, run}
}

func put(r right, about string, run func(*request) (any, error)) method {
	return method{http.MethodPut, r, about, run}
}

func post(r right, about string, run func(*request) (any, error)) method {
	return method{http.MethodPost, r, about, run}
}

func remove(r right, about string, run func(*request) (any, error)) method {
	return method{http.MethodDelete, r, about, run}
}

// allow returns the value of the Allow header.
func (e *endpoint) allow() string {
	var verbs []string
	for _, verb := range []string{http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete} {
		if e.method(verb) != nil {
			if verb == http.MethodGet {
				verbs = append(verbs, http.MethodHead)
			}
			verbs = append(verbs, verb)
		}
	}
	return strings.Join(append(verbs, http.MethodOptions), ", ")
}

// method returns the endpoint's method for a verb, or nil. HEAD counts as GET.
func (e *endpoint) method(verb string) *method {
	if verb == http.MethodHead {
		verb = http.MethodGet
	}
	i := slices.IndexFunc(e.methods, func(m method) bool { return m.verb == verb })
	if i < 0 {
		return nil
	}
	return &e.methods[i]
}

// router maps paths to endpoints. http.ServeMux is unsuitable because it decodes %2F and removes empty segments, which name the default
// exchange.
type router struct {
	bySize map[int][]route // routes by their number of segments, those with the most literal segments first
}

type route struct {
	segments []string
	fixed    int
	endpoint *endpoint
}

func newRouter(all []endpoint) *router {
	r := &router{bySize: map[int][]route{}}
	for i := range all {
		segments := strings.Split(all[i].path, "/")
		fixed := 0
		for _, s := range segments {
			if !strings.HasPrefix(s, "{") {
				fixed++
			}
		}
		r.bySize[len(segments)] = append(r.bySize[len(segments)], route{segments, fixed, &all[i]})
	}
	for _, routes := range r.bySize {
		slices.SortStableFunc(routes, func(a, b route) int { return b.fixed - a.fixed })
	}
	return r
}

// find returns the endpoint for an escaped path below /api/, and the values of its parameters.
func (r *router) find(path string) (*endpoint, map[string]string) {
	segments := strings.Split(path, "/")
	if n := len(segments); n > 1 && segments[n-1] == "" { // a trailing slash means nothing
		segments = segments[:n-1]
	}
	for i, s := range segments {
		text, err := url.PathUnescape(s)
		if err != nil {
			return nil, nil
		}
		segments[i] = text
	}
	for _, route := range r.bySize[len(segments)] {
		if values, ok := route.match(segments); ok {
			return route.endpoint, values
		}
	}
	return nil, nil
}

func (r route) match(segments []string) (map[string]string, bool) {
	values := map[string]string{}
	for i, s := range r.segments {
		switch {
		case strings.HasPrefix(s, "{"):
			values[strings.Trim(s, "{}")] = segments[i]
		case s != segments[i]:
			return nil, false
		}
	}
	return values, true
}
