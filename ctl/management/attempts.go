package management

import "warren/ctl/admin"

// loginAttempts counts the logins of clients to a node for one protocol: in total, or for one user and address.
type loginAttempts struct {
	Protocol  string `json:"protocol"`
	Address   string `json:"remote_address,omitempty"`
	User      string `json:"username,omitempty"`
	All       uint64 `json:"auth_attempts"`
	Failed    uint64 `json:"auth_attempts_failed"`
	Succeeded uint64 `json:"auth_attempts_succeeded"`
}

func (r *request) listAttempts() (any, error)         { return r.attempts(false) }
func (r *request) listAttemptsBySource() (any, error) { return r.attempts(true) }

// attempts lists a node's login counters. Counters by source exist only while the node tracks them (rabbitmq-diagnostics
// enable_auth_attempt_source_tracking).
func (r *request) attempts(bySource bool) (any, error) {
	n, _, err := r.findNode()
	if err != nil {
		return nil, err
	}
	counts, err := admin.Logins.All(r.Context(), r.api.peer(n.Name), admin.Switch{On: bySource})
	all := []loginAttempts{}
	for _, c := range counts {
		all = append(all, loginAttempts{c.Protocol, c.Source, c.User, c.Failed + c.Succeeded, c.Failed, c.Succeeded})
	}
	return list[loginAttempts]{all: all}, err
}

func (r *request) resetAttempts() (any, error) {
	n, _, err := r.findNode()
	if err != nil {
		return nil, err
	}
	return done, admin.ResetLogins.Do(r.Context(), r.api.peer(n.Name), admin.None{})
}
