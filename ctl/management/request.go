package management

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/info"
	"warren/metadata/policy"
)

// request is one request of a user who is logged in.
type request struct {
	*http.Request
	api      *API
	path     map[string]string // texts in the places of the endpoint's braces
	raw      []byte            // body
	user     info.User
	password string
	// permissions are the user's, by virtual host.
	permissions map[string]info.Permission
	// address is the client's, without its port.
	address string
	// allows answers what the user may do; nil: permissions do.
	allows func(Use) bool
}

func (r *request) node() admin.Node { return r.api.node.Self() }

func (r *request) body() (body, error) { return readBody(r.raw) }

// logIn checks the user's name and password.
func (r *request) logIn(w http.ResponseWriter) error {
	name, password, given := r.BasicAuth()
	if given && r.api.cfg.TokensOnly {
		return unauthorised("This node takes access tokens only (management.disable_basic_auth): send the header Authorization: Bearer TOKEN")
	}
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		password, given = strings.TrimSpace(token), true // it names the user
	}
	const realm = `Basic realm="RabbitMQ Management"`
	if !given && r.Header.Get("Authorization") == "" {
		w.Header().Set("WWW-Authenticate", realm)
		return errNoCredentials
	}
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	if !given {
		w.Header().Set("WWW-Authenticate", realm)
		return errLoginFailed
	}
	user, err := admin.LogIn.Ask(r.Context(), r.node(), admin.Login{Name: name, Password: password, Address: host})
	if admin.CodeOf(err) == admin.CodeDenied {
		w.Header().Set("WWW-Authenticate", realm)
		return errLoginFailed
	} else if err != nil {
		return err
	}
	r.user, r.password, r.address = user, password, host
	r.Request = r.WithContext(admin.WithActor(r.Context(), "user "+user.Name+" at "+host))
	return nil
}

var errLoginFailed error = &fault{status: http.StatusUnauthorized, kind: "not_authorized", reason: "Login failed"}

// errNoCredentials is answered without a body: browsers then ask for a password.
var errNoCredentials error = &fault{status: http.StatusUnauthorized}

// has reports whether a user's tags include a right.
func has(tags []string, need tag) bool {
	enough := map[tag][]string{
		management:    {"management", "policymaker", "monitoring", "administrator"},
		policymaker:   {"policymaker", "administrator"},
		monitoring:    {"monitoring", "administrator"},
		administrator: {"administrator"},
	}[need]
	return need == nobody || slices.ContainsFunc(tags, func(t string) bool { return slices.Contains(enough, t) })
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
	if m.right.tag() == nobody || !inVHost && !m.right.vhost() {
		return nil
	}
	if inVHost {
		if err := r.findVHost(vhost, m.verb); err != nil {
			return err
		}
	}
	if !m.right.vhost() {
		return nil
	}
	if err := r.readPermissions(); err != nil {
		return err
	}
	if _, ok := r.permissions[vhost]; inVHost && !ok {
		return unauthorised("User not authorised to access virtual host")
	}
	return nil
}

func (r *request) findVHost(name, verb string) error {
	vhosts, err := admin.ListVHosts.All(r.Context(), r.node(), admin.None{})
	switch {
	case err != nil:
		return err
	case slices.ContainsFunc(vhosts, func(v info.VHost) bool { return v.Name == name }):
		return nil
	case verb == http.MethodPut || verb == http.MethodPost:
		return missing("vhost_not_found")
	}
	return notFound()
}

func (r *request) readPermissions() error {
	if r.permissions != nil {
		return nil
	}
	allows, err := r.api.node.Allows(r.Context(), r.user.Name, r.password)
	if err != nil {
		return err
	}
	if allows != nil {
		return r.askPermissions(allows)
	}
	all, err := admin.ListPermissions.All(r.Context(), r.node(), admin.AccessQuery{User: r.user.Name, ByUser: true})
	if err != nil {
		return err
	}
	r.permissions = make(map[string]info.Permission, len(all))
	for _, p := range all {
		r.permissions[p.VHost] = p
	}
	return nil
}

// askPermissions finds the virtual hosts of a user whose permissions the cluster does not have.
func (r *request) askPermissions(allows func(Use) bool) error {
	vhosts, err := admin.ListVHosts.All(r.Context(), r.node(), admin.None{})
	if err != nil {
		return err
	}
	r.allows, r.permissions = allows, map[string]info.Permission{}
	for _, v := range vhosts {
		if r.Context().Err() == nil && allows(Use{VHost: v.Name, Address: r.address}) {
			r.permissions[v.Name] = info.Permission{User: r.user.Name, VHost: v.Name}
		}
	}
	return r.Context().Err()
}

// may checks the user's permission for a queue of the path's virtual host where no AMQP connection does it.
func (r *request) may(permission, queue string) error {
	vhost := r.path["vhost"]
	if r.allows != nil {
		if !r.allows(Use{VHost: vhost, Permission: permission, Queue: queue}) {
			return unauthorised("Access refused.")
		}
		return nil
	}
	p := r.permissions[vhost]
	m, err := policy.NewMatcher(map[string]string{"configure": p.Configure, "write": p.Write, "read": p.Read}[permission])
	if err != nil {
		return err
	}
	if ok, err := m.Match(queue); err != nil || !ok {
		return unauthorised("Access refused.")
	}
	return nil
}

// wholeNumber reads a number between two others. The error continues its name.
func wholeNumber(text string, least, most int) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < least || n > most {
		return 0, fmt.Errorf("must be a whole number from %d to %d, not %q", least, most, text)
	}
	return n, nil
}

// sees reports whether lists show the user what is in a virtual host.
func (r *request) sees(vhost string) bool {
	_, ok := r.permissions[vhost]
	return ok
}
