// Package logcategory says to which of RabbitMQ's categories a line of the log belongs, so that operators can give
// each category a level and a file of its own.
package logcategory

import "log/slog"

// Category is a kind of lines.
type Category uint8

// The categories. Count is their number.
const (
	Connection Category = iota
	Channel
	Queue
	Mirroring
	Federation
	Raft
	Count
)

// String is the category's name in keys such as log.connection.level.
func (c Category) String() string {
	return [Count]string{"connection", "channel", "queue", "mirroring", "federation", "ra"}[c]
}

// Attr returns the attribute that assigns a line, or all lines of a logger, to the category. If a line has several, the last one counts.
func (c Category) Attr() slog.Attr { return slog.Any("category", c) }

// Of returns a logger whose lines belong to the category.
func (c Category) Of(log *slog.Logger) *slog.Logger { return log.With(c.Attr()) }

// LogValue implements slog.LogValuer. Handlers omit an empty group, so the attribute is never printed.
func (Category) LogValue() slog.Value { return slog.GroupValue() }

// FromAttr returns the category of an attribute that Category.Attr has made. ok is false for any other attribute.
func FromAttr(a slog.Attr) (c Category, ok bool) {
	if a.Value.Kind() == slog.KindLogValuer {
		c, ok = a.Value.LogValuer().(Category)
	}
	return c, ok
}
