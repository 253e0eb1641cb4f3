package management

import (
	"strconv"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/door"
)

// This file serves the deleted queues and virtual hosts that can be undeleted. The node checks which of them the user may see and change.

// deletedAnswer is the answer of listDeleted.
type deletedAnswer struct {
	// KeepSeconds is how long a deletion that is made now can be undone; 0 if it cannot.
	KeepSeconds float64      `json:"keep_seconds"`
	Items       []deletedRow `json:"items"`
}

type deletedRow struct {
	info.DeletedObject
	// Permitted says that the user has the permission to undelete and to destroy the object.
	Permitted bool `json:"permitted"`
}

func (r *request) listDeleted() (any, error) {
	keep, err := admin.DeletionRetention.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	items, err := admin.ListDeleted.All(r.Context(), r.node(), admin.DeletedSelector{VHost: r.URL.Query().Get("vhost")})
	rows := make([]deletedRow, len(items))
	for i, d := range items {
		configure := door.PermissionQuery{Kind: door.KindQueue, VHost: d.VHost, Permission: rights.Configure, Name: d.Name}
		rows[i] = deletedRow{d, d.Kind == info.DeletedVHost || r.check(configure) == nil} // only administrators see virtual hosts
	}
	return deletedAnswer{KeepSeconds: keep.Seconds(), Items: rows}, err
}

// deletedChoice reads which deletions the request is about, and checks that the user may configure the queue, if it names one.
func (r *request) deletedChoice() (c admin.DeletedSelector, err error) {
	if query := r.URL.Query(); query.Has("id") {
		if c.ID, err = strconv.ParseUint(query.Get("id"), 10, 64); err != nil || c.ID == 0 {
			return c, badRequest("id must be the id of a deletion, as GET /api/deleted lists it")
		}
	}
	vhost, ofQueue := r.path["vhost"]
	if !ofQueue { // only administrators reach the paths of virtual hosts
		c.VHost = r.path["name"]
		return c, nil
	}
	c.VHost, c.Queue = vhost, r.path["name"]
	return c, r.checkQueuePermission(rights.Configure, c.Queue)
}

func (r *request) undelete() (any, error) {
	c, err := r.deletedChoice()
	if err != nil {
		return nil, err
	}
	undeleted, err := admin.Undelete.Ask(r.Context(), r.node(), c)
	if admin.CodeOf(err) == admin.CodeDenied {
		return nil, &door.Error{Code: door.AccessRefused, Text: admin.TextOf(err)}
	}
	return undeleted, err
}

func (r *request) forgetDeleted() (any, error) {
	c, err := r.deletedChoice()
	if err == nil {
		_, err = admin.ForgetDeleted.All(r.Context(), r.node(), c)
	}
	return done, err
}
