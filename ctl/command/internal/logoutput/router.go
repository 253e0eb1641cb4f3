// Package logoutput provides the destinations of a node's log: the console, rotated files and a syslog server. Its Router sends each
// category of lines to that category's destinations.
package logoutput

import (
	"context"
	"log/slog"

	"warren/dataplane/base/logs/logcategory"
)

// Router is a slog.Handler that hands each line to the handler of its category.
type Router struct {
	// Default gets the lines without a category, and those whose category has no handler.
	Default    slog.Handler
	Categories [logcategory.Count]slog.Handler

	marked   bool // whether WithAttrs has set category
	category logcategory.Category
}

// Enabled implements slog.Handler. The line may still name any category, so Handle decides.
func (r *Router) Enabled(ctx context.Context, level slog.Level) bool {
	for _, h := range r.Categories {
		if h != nil && h.Enabled(ctx, level) {
			return true
		}
	}
	return r.Default.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (r *Router) Handle(ctx context.Context, line slog.Record) error {
	category, marked := r.category, r.marked
	line.Attrs(func(a slog.Attr) bool {
		if c, ok := logcategory.FromAttr(a); ok {
			category, marked = c, true
		}
		return true
	})
	h := r.Default
	if marked && r.Categories[category] != nil {
		h = r.Categories[category]
	}
	if !h.Enabled(ctx, line.Level) {
		return nil
	}
	return h.Handle(ctx, line)
}

// WithAttrs implements slog.Handler.
func (r *Router) WithAttrs(attrs []slog.Attr) slog.Handler {
	next := r.derive(func(h slog.Handler) slog.Handler { return h.WithAttrs(attrs) })
	for _, a := range attrs {
		if c, ok := logcategory.FromAttr(a); ok {
			next.category, next.marked = c, true
		}
	}
	return next
}

// WithGroup implements slog.Handler.
func (r *Router) WithGroup(name string) slog.Handler {
	return r.derive(func(h slog.Handler) slog.Handler { return h.WithGroup(name) })
}

func (r *Router) derive(change func(slog.Handler) slog.Handler) *Router {
	next := *r
	next.Default = change(r.Default)
	for c, h := range r.Categories {
		if h != nil {
			next.Categories[c] = change(h)
		}
	}
	return &next
}
