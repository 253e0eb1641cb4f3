package management

import (
	"fmt"
	"net/http"
)

// A plain PUT creates or replaces its object. A client that means only one of the two says so with a conditional header of HTTP:
// "If-Match: *" changes an object that exists, and "If-None-Match: *" creates one that does not.

func (r *request) onlyChanges() bool { return r.Header.Get("If-Match") == "*" }
func (r *request) onlyCreates() bool { return r.Header.Get("If-None-Match") == "*" }

// checkPrecondition refuses a conditional PUT if the existence of its object contradicts the condition. kind and name describe the object.
func (r *request) checkPrecondition(exists bool, kind, name string) error {
	switch {
	case exists && r.onlyCreates():
		return preconditionFailed(kind, name, "exists already")
	case !exists && r.onlyChanges():
		return preconditionFailed(kind, name, "no longer exists")
	}
	return nil
}

func preconditionFailed(kind, name, fact string) *fault {
	reason := fmt.Sprintf("The %s %s %s. Nothing was changed.", kind, name, fact)
	return &fault{status: http.StatusPreconditionFailed, kind: "precondition_failed", reason: reason}
}
