package management

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// right is what a user must have for a request: a tag, and what the flags below add.
type right uint8

const (
	// ofVHost also requires permissions in the virtual host of the path.
	ofVHost right = 1 << 7
	// secret marks an answer with passwords or their hashes. The node gives it only after the leader has confirmed the user's rights.
	secret right = 1 << 6
)

// Rights that endpoints have.
const (
	anybody        = right(nobody)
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

// tag is a user's tag; see has for what each includes.
type tag uint8

const (
	nobody tag = iota // no login
	management
	policymaker
	monitoring
	administrator
)

// String implements fmt.Stringer.
func (t tag) String() string {
	return [...]string{"none", "management", "policymaker", "monitoring", "administrator"}[t]
}

// endpoint is a path below /api and what may be done with it. A segment in braces is any text; {vhost} is a virtual host that exists.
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

// allow is the value of the header that names the methods.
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

// method finds what a verb does; HEAD is GET. nil: nothing.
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

// router finds endpoints. http.ServeMux cannot: it decodes %2F and removes empty segments, which name the default exchange.
type router struct {
	bySize map[int][]route // by the number of segments, those with the most fixed segments first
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

// find finds the endpoint of an escaped path below /api/, and the texts in the places of its braces.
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
