package management

import (
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	pools "warren/dataplane/base/memory"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/door"
)

// request is the state of one API request. The API's handlers are its methods.
type request struct {
	*http.Request
	brief bool // statistics are omitted; see applyBriefColumns
	api   *API
	path  map[string]string // values of the path's parameters, such as {vhost}
	raw   []byte            // body
	held  *heldShares       // releases the shares of limited resources that the request holds
	user  info.User
	// listing reserves memory for the rows that the request has collected; see reserveRowMemory.
	listing *pools.Listing
	// principal decides what the user may do.
	principal *rights.Principal
	// visible holds the virtual hosts whose objects the user's lists may show; see loadVisibleVHosts.
	visible map[string]bool
	// homeNode is the node on which queues count as declared, which places their masters; "" means this node.
	homeNode string
	// right and needs are the tag and the permissions that the user must keep while the request waits or streams.
	right right
	needs []door.PermissionQuery
}

func (r *request) node() admin.Node { return r.api.node.Self() }

func (r *request) body() (body, error) { return readBody(r.raw) }

// logIn checks the user's name and password, or the bearer token.
func (r *request) logIn(w http.ResponseWriter) error {
	name, password, given := r.BasicAuth()
	if given && r.api.cfg.TokensOnly {
		return unauthorised("This node takes access tokens only (management.disable_basic_auth): send the header Authorization: Bearer TOKEN")
	}
	if token, ok := r.bearerToken(); ok {
		password, given = token, true // the token identifies the user
	}
	if !given && r.Header.Get("Authorization") == "" {
		r.challenge(w)
		return errNoCredentials
	}
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	if !given {
		r.challenge(w)
		return errLoginFailed
	}
	// Catch up with the metadata leader first, so that a stalled node does not honour a deleted user.
	if err := r.refreshRights(); err != nil {
		return err
	}
	login := admin.Login{Name: name, Password: password, Address: host, ForeignOrigin: r.api.reboundOrigin(r.Request)}
	principal, err := r.api.node.LogIn(r.Context(), login)
	if admin.CodeOf(err) == admin.CodeDenied {
		r.challenge(w)
		return errLoginFailed
	} else if err != nil {
		return err
	}
	r.Request = r.WithContext(admin.WithActor(r.Context(), "user "+principal.User().Name+" at "+host))
	r.actAs(principal)
	return nil
}

func (r *request) bearerToken() (token string, given bool) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return strings.TrimSpace(token), strings.EqualFold(scheme, "Bearer")
}

// challenge makes the client ask for a password. The console is exempt, because the browser's dialogue would cover its own login form.
func (r *request) challenge(w http.ResponseWriter) {
	if !fromConsole(r.Request) {
		w.Header().Set("WWW-Authenticate", `Basic realm="RabbitMQ Management"`)
	}
}

// actAs makes principal the request's user.
func (r *request) actAs(principal *rights.Principal) {
	r.principal, r.user = principal, info.User{Name: principal.User().Name, Tags: principal.Tags()}
	r.Request = r.WithContext(rights.NewContext(r.Context(), principal))
}

// reauthorise checks the user's current rights again, after the request has waited for its body or for a resource.
func (r *request) reauthorise() error {
	if r.principal == nil { // the route needs no login
		return nil
	}
	if r.needsLeader() { // the request changes something or reads a secret
		if err := r.refreshRights(); err != nil {
			return err
		}
	}
	now, err := r.principal.Refreshed()
	if err != nil {
		return unauthorised(err.Error())
	}
	r.actAs(now)
	// right.tag is the tag that the route requires, and right.vhost says whether it also requires access to the path's virtual host.
	if !has(now.Tags(), r.right.tag()) {
		return accessRefused(fmt.Sprintf("user '%s' lacks the tag %s", r.user.Name, r.right.tag()))
	}
	if vhost, inVHost := r.path["vhost"]; inVHost && r.right.vhost() && !now.Has(rights.Administrator) {
		return r.checkEntry(vhost)
	}
	return nil
}

var errLoginFailed error = &fault{status: http.StatusUnauthorized, kind: "not_authorized", reason: "Login failed"}

// errNoCredentials is sent without a body. Browsers then ask for a password.
var errNoCredentials error = &fault{status: http.StatusUnauthorized}

// has reports whether a user's tags include or imply the tag need.
func has(tags []string, need tag) bool {
	return need == noLogin || rights.Tag(need.String()).GrantedBy(tags)
}

// authorise checks the user's tags, the virtual host of the path, and the user's permissions there.
func (r *request) authorise(m *method) error {
	if !has(r.user.Tags, m.right.tag()) {
		if !has(r.user.Tags, management) {
			return unauthorised("Not management user")
		}
		return unauthorised(map[tag]string{
			policymaker: "Not policymaker", monitoring: "Not monitor user", administrator: "Not administrator user",
		}[m.right.tag()])
	}
	vhost, inVHost := r.path["vhost"]
	if m.right.tag() == noLogin || !inVHost {
		return nil
	}
	if err := r.needVHost(vhost, m.verb); err != nil {
		return err
	}
	if m.right.vhost() && !r.mayAccessVHost(vhost) {
		return unauthorised("User not authorised to access virtual host")
	}
	return nil
}

// mayAccessVHost reports whether the user may see a virtual host's objects, and change the settings there that the user's tags allow. An
// administrator needs no permissions in the virtual host for that, but does for operations on queues, exchanges, bindings and messages.
func (r *request) mayAccessVHost(vhost string) bool {
	return r.principal.Has(rights.Administrator) || r.principal.MayEnter(vhost)
}

// needVHost fails with 404 if the virtual host does not exist. The error's body depends on the HTTP verb.
func (r *request) needVHost(name, verb string) error {
	switch _, exists, err := r.findVHostInfo(name); {
	case err != nil, exists:
		return err
	case verb == http.MethodPut || verb == http.MethodPost:
		return missing("vhost_not_found")
	}
	return notFound()
}

// loadVisibleVHosts fills r.visible with the virtual hosts whose objects the user may list.
func (r *request) loadVisibleVHosts() error { return r.loadVisible(false) }

// loadMonitoredVHosts is like loadVisibleVHosts, but makes all virtual hosts visible to a user with the tag monitoring. It is for totals, limits
// and consumers.
func (r *request) loadMonitoredVHosts() error {
	return r.loadVisible(r.principal.Has(rights.Monitoring))
}

// loadVisible fills r.visible once, with all virtual hosts or with those that the user may access. A virtual host in the path, or in
// ?warren_vhost= of a GET, narrows the set to that one.
func (r *request) loadVisible(all bool) error {
	if r.visible != nil {
		return nil
	}
	only, one := r.path["vhost"]
	if chosen := r.URL.Query().Get("warren_vhost"); chosen != "" && !one && r.Method == http.MethodGet {
		only, one = chosen, true
	}
	vhosts, err := admin.ListVHosts.All(r.Context(), r.node(), admin.ObjectName{VHost: only})
	if err != nil {
		return err
	}
	r.visible = map[string]bool{}
	for _, v := range vhosts {
		if r.Context().Err() == nil && (!one || v.Name == only) && (all || r.mayAccessVHost(v.Name)) {
			r.visible[v.Name] = true
		}
	}
	return r.Context().Err()
}

// wholeNumber parses an integer from least to most. The error's text is meant to follow the parameter's name.
func wholeNumber(text string, least, most int) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < least || n > most {
		return 0, fmt.Errorf("must be a whole number from %d to %d, not %q", least, most, text)
	}
	return n, nil
}

// canSeeVHost reports whether lists show the user what is in a virtual host.
func (r *request) canSeeVHost(vhost string) bool { return r.visible[vhost] }
