package admin

import (
	"context"
	"log/slog"
	"reflect"

	"warren/metadata/base/bounds"
)

// The audit records each action (an operator's request that changes something) with its outcome.

// Audit is called after each action. by is the user or tool. what holds the arguments that name the action's object, as alternating keys
// and values, and never a password. err is why the action was refused or failed, or nil.
type Audit func(by, request string, what []any, err error)

// AuditTo returns the Audit that writes to a node's log.
func AuditTo(log *slog.Logger, node string) Audit {
	return func(by, request string, what []any, err error) {
		log := log.With(append([]any{"node", node, "by", by, "request", request}, what...)...)
		if err != nil {
			log.Warn("administrative request refused", "error", err)
			return
		}
		log.Info("administrative request")
	}
}

type actorKey struct{}

// WithActor returns a context whose actions the audit attributes to the user or tool by.
func WithActor(ctx context.Context, by string) context.Context {
	return context.WithValue(ctx, actorKey{}, by)
}

// Actor is the user or tool of WithActor.
func Actor(ctx context.Context) string {
	by, _ := ctx.Value(actorKey{}).(string)
	return by
}

// Audited makes h call audit for each action that it answers, and returns h. It must be called before h answers anything.
func (h *Handlers) Audited(audit Audit) *Handlers {
	h.audit = audit
	return h
}

// auditFields returns the fields of an action's arguments that name its object, as alternating keys and values.
func auditFields(args any) (what []any) {
	v := reflect.ValueOf(args)
	if v.Kind() != reflect.Struct {
		return nil
	}
	for _, f := range []struct{ field, key string }{
		{"VHost", "vhost"}, {"Name", "name"}, {"User", "user"}, {"Queue", "queue"}, {"Node", "node"}, {"Exchange", "exchange"}, {"Key", "key"},
		{"Set", "set"}, {"Filter", "filter"}, {"Matching", "pattern"},
	} {
		if s := v.FieldByName(f.field); s.IsValid() && s.Kind() == reflect.String && s.Len() > 0 {
			what = append(what, f.key, bounds.Clip(s.String(), bounds.Name))
		}
	}
	return what
}
