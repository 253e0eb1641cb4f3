package management

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/door"
	"warren/metadata/base/bounds"
)

// fault is an error response of the API. more holds additional keys for its JSON body.
type fault struct {
	status int
	kind   string // error code for programs: bad_request, not_found, …
	reason string // explanation for humans
	more   map[string]any
}

// Error implements error.
func (f *fault) Error() string { return f.kind + ": " + f.reason }

// body returns the JSON body of the response. A failed health check has the key "status" instead of "error", and its reason is not
// shortened.
func (f *fault) body() map[string]any {
	b := map[string]any{"error": f.kind, "reason": bounds.Clip(f.reason, longestReason)}
	if f.kind == failedCheck {
		b = map[string]any{"status": f.kind, "reason": f.reason}
	}
	maps.Copy(b, f.more)
	return b
}

func badRequest(format string, args ...any) *fault {
	return &fault{status: http.StatusBadRequest, kind: "bad_request", reason: fmt.Sprintf(format, args...)}
}

// notFound is the response if the requested object does not exist.
func notFound() *fault {
	return &fault{status: http.StatusNotFound, kind: "Object Not Found", reason: "Not Found"}
}

// missing is the 404 response if an object on which the request depends, such as its virtual host, does not exist.
func missing(reason string) *fault {
	return &fault{status: http.StatusNotFound, kind: "not_found", reason: reason}
}

// unauthorised is the response for a user who lacks a right. Its status is 401, as RabbitMQ's clients expect, not 403.
func unauthorised(reason string) *fault {
	return &fault{status: http.StatusUnauthorized, kind: "not_authorised", reason: reason}
}

// accessRefused is unauthorised with RabbitMQ's reason, and a detail that names the missing right.
func accessRefused(detail string) *fault {
	f := unauthorised("Access refused.")
	f.more = map[string]any{"detail": detail}
	return f
}

// faultOf turns any error into an answer.
func faultOf(err error) *fault {
	var f *fault
	var refused *admin.Error
	var exception *door.Error
	switch {
	case errors.As(err, &f):
		return f
	case errors.As(err, &refused):
		return refusal(refused)
	case errors.As(err, &exception):
		return exceptionFault(exception)
	case errors.Is(err, context.DeadlineExceeded):
		return &fault{status: http.StatusServiceUnavailable, kind: "timeout", reason: "the cluster did not answer in time"}
	}
	return &fault{status: http.StatusInternalServerError, kind: "internal_server_error", reason: err.Error()}
}

// refusal converts an error of an admin request into a response.
func refusal(e *admin.Error) *fault {
	text := strings.TrimSpace(e.Text)
	switch e.Code {
	case admin.CodeNotFound:
		return notFound()
	case admin.CodeNoSuchVHost:
		return missing("vhost_not_found")
	case admin.CodeNoSuchUser:
		return badRequest("user '%s' does not exist", text)
	case admin.CodeValidation:
		return badRequest("Validation failed\n\n%s\n", text)
	case admin.CodePattern:
		pattern, rest, _ := strings.Cut(text, "\n")
		why, _, _ := strings.Cut(rest, "\n")
		return badRequest("'%s' is not a regular expression: %s", pattern, strings.Trim(why, `"`))
	case admin.CodeBadJSON, admin.CodeBadRequest, admin.CodeRefused, admin.CodeAlreadyExists, admin.CodeInUse, admin.CodeNotEmpty,
		admin.CodeNotMirrored, admin.CodeNotSyncing, admin.CodeDenied:
		return badRequest("%s", text)
	case admin.CodeUnavailable, admin.CodeTimeout, admin.CodeUnreachable:
		return &fault{status: http.StatusServiceUnavailable, kind: string(e.Code), reason: text}
	}
	return &fault{status: http.StatusInternalServerError, kind: "internal_server_error", reason: text}
}

// exceptionFault converts an AMQP exception into a response. The reason is its text without the name of the reply code.
func exceptionFault(e *door.Error) *fault {
	text := e.Text
	switch e.Code {
	case door.AccessRefused:
		return accessRefused(text)
	case door.NotFound:
		return missing(text)
	case door.InternalError, door.ConnectionForced:
		return &fault{status: http.StatusServiceUnavailable, kind: "unavailable", reason: text}
	}
	return badRequest("%s", text)
}
