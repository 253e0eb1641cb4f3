package management

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"warren/ctl/admin"
)

// memberEndpoints returns the paths that show and change the members (replicas) of quorum queues.
func memberEndpoints() []endpoint {
	return []endpoint{
		{"queues/quorum/{vhost}/{queue}/status", []method{get(inVHost, "the members of a quorum queue", (*request).memberStatus)}},
		{"queues/quorum/{vhost}/{queue}/replicas/add", []method{post(admins, "add a member on `node`", unlessMembersFixed((*request).addMember))}},
		{"queues/quorum/{vhost}/{queue}/replicas/delete", []method{remove(admins, "delete the member on `node`; `?force=true` also if that is unsafe", unlessMembersFixed((*request).deleteMember))}},
		{"queues/quorum/replicas/on/{node}/grow", []method{
			post(admins, "add a member there to the queues of `vhost_pattern`, `queue_pattern` and `strategy`", unlessMembersFixed((*request).grow)),
		}},
		{"queues/quorum/replicas/on/{node}/shrink", []method{remove(admins, "delete all members there; `?force=true` also if that is unsafe", unlessMembersFixed((*request).shrink))}},
	}
}

const accepted = status(http.StatusAccepted)

func (r *request) membership() admin.MemberRequest {
	return admin.MemberRequest{VHost: r.path["vhost"], Name: r.path["queue"], Type: "quorum"}
}

// typeReason returns RabbitMQ's error code for a queue that is not a quorum queue.
func typeReason(err error) string {
	if admin.TextOf(err) == "classic" {
		return "classic_queue_not_supported"
	}
	return "not_quorum_queue"
}

func (r *request) memberStatus() (any, error) {
	members, err := admin.MemberStatus.All(r.Context(), r.node(), r.membership())
	if admin.CodeOf(err) == admin.CodeQueueType {
		return unhealthy(typeReason(err), nil)
	}
	rows := make([]map[string]any, len(members))
	for i, m := range members {
		rows[i] = map[string]any{}
		for _, f := range m.Fields() {
			rows[i][f.Name] = f.Value
		}
	}
	return rows, err
}

func (r *request) addMember() (any, error)    { return done, r.changeMember(admin.AddMember) }
func (r *request) deleteMember() (any, error) { return accepted, r.changeMember(admin.DeleteMember) }

func unavailable(reason string) *fault {
	return &fault{status: http.StatusServiceUnavailable, kind: "service_unavailable", reason: reason}
}

// changeMember adds or deletes, by action, the queue's member on the node that the body names.
func (r *request) changeMember(action admin.Action[admin.MemberRequest]) error {
	t := r.membership()
	if err := r.memberFields(map[string]*string{"node": &t.Node}); err != nil {
		return err
	}
	var err error
	if t.Force, err = queryFlag(r.URL.Query(), "force"); err != nil {
		return err
	}
	switch err := action.Do(r.Context(), r.node(), t); admin.CodeOf(err) {
	case admin.CodeQueueType:
		return unavailable(typeReason(err))
	case admin.CodeRefused, admin.CodeUnsafe:
		return unavailable(admin.TextOf(err))
	default:
		return err
	}
}

// memberFields reads the required strings in fields from the body, and validates the optional key "membership".
func (r *request) memberFields(fields map[string]*string) error {
	b, err := r.body()
	if err != nil {
		return err
	}
	for _, key := range []string{"node", "vhost_pattern", "queue_pattern", "strategy"} {
		if fields[key] == nil {
			continue
		}
		if err := b.requireKeys(key); err != nil {
			return err
		}
		if *fields[key], err = b.text(key); err != nil {
			return err
		}
	}
	membership, err := b.text("membership")
	if err == nil {
		if why := admin.CheckMembership(membership); why != "" {
			return badRequest("%s", why)
		}
	}
	return err
}

// grow adds a member on the path's node to the matching quorum queues: to all, or with the strategy "even" to those with an even number of
// members.
func (r *request) grow() (any, error) {
	g, strategy := admin.GrowRequest{Node: r.path["node"]}, ""
	if err := r.memberFields(map[string]*string{"vhost_pattern": &g.VHostPattern, "queue_pattern": &g.QueuePattern, "strategy": &strategy}); err != nil {
		return nil, err
	}
	g.Even = strategy == "even"
	if !g.Even && strategy != "all" {
		return nil, badRequest("strategy must be all or even, not %q", strategy)
	}
	return done, resizeError(admin.Grow.All(r.Context(), r.node(), g))
}

// shrink deletes the members of all quorum queues on the path's node.
func (r *request) shrink() (any, error) {
	force, err := queryFlag(r.URL.Query(), "force")
	if err != nil {
		return nil, err
	}
	return accepted, resizeError(admin.Shrink.All(r.Context(), r.node(), admin.Removal{Name: r.path["node"], Force: force}))
}

// resizeError returns an error if grow or shrink could not change some queues, so that a script does not wrongly assume that a node is empty.
func resizeError(queues []admin.ResizeResult, err error) error {
	failed := slices.DeleteFunc(queues, func(q admin.ResizeResult) bool { return q.Error == "" })
	if err != nil || len(failed) == 0 {
		return err
	}
	var named []string
	for _, q := range failed[:min(len(failed), 10)] {
		named = append(named, fmt.Sprintf("queue '%s' in vhost '%s': %s", q.Name, q.VHost, q.Error))
	}
	return unavailable(fmt.Sprintf("%d queues stay as they are; %s", len(failed), strings.Join(named, "; ")))
}

func (r *request) checkQuorumCritical() (any, error) {
	return r.checkStop(admin.QuorumCritical, "There are quorum queues that would lose their quorum if the target node is shut down")
}

// unlessMembersFixed wraps a handler, and refuses the request if management.restrictions.quorum_queue_replica_operations.disabled is set.
func unlessMembersFixed(run func(*request) (any, error)) func(*request) (any, error) {
	return func(r *request) (any, error) {
		if r.api.cfg.MembersFixed {
			return nil, &fault{status: http.StatusMethodNotAllowed, kind: "method_not_allowed",
				reason: "management.restrictions.quorum_queue_replica_operations.disabled keeps members from being changed here"}
		}
		return run(r)
	}
}
