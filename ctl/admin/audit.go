package admin

import (
	"context"
	"log/slog"
	"reflect"

	"warren/metadata/base/bounds"
)

// An audit sees the actions of operators, which change something, with their outcome.

// Audit is called after each action. what are the arguments that name what it was about, as key and value in turn; never a password.
// err is why it was refused or failed; nil: it was done.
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

// WithActor returns a context in which actions are done by that user or tool.
func WithActor(ctx context.Context, by string) context.Context {
	return context.WithValue(ctx, actorKey{}, by)
}

// Actor is the user or tool of WithActor.
func Actor(ctx context.Context) string {
	by, _ := ctx.Value(actorKey{}).(string)
	return by
}

// Audited has audit called for the actions that h answers. It returns h, and is called before h answers anything.
func (h *Handlers) Audited(audit Audit) *Handlers {
	h.audit = audit
	return h
}

// audited names the arguments that say what an action is about.
func audited(args any) (what []any) {
	v := reflect.ValueOf(args)
	if v.Kind() != reflect.Struct {
		return nil
	}
	for _, f := range []struct{ field, key string }{
		{"VHost", "vhost"}, {"Name", "name"}, {"User", "user"}, {"Queue", "queue"}, {"Node", "node"}, {"Exchange", "exchange"}, {"Key", "key"},
		{"Set", "set"}, {"Filter", "filter"},
	} {
		if s := v.FieldByName(f.field); s.IsValid() && s.Kind() == reflect.String && s.Len() > 0 {
			what = append(what, f.key, bounds.Clip(s.String(), bounds.Name))
		}
	}
	return what
}
