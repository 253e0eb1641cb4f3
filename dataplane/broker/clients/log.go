package clients

import (
	"context"
	"log/slog"

	"warren/dataplane/broker/config"
)

// ConnectionLog is the log of the AMQP server, with log.connection.level applied.
func ConnectionLog(log *slog.Logger, cfg *config.Config) *slog.Logger {
	least, err := config.ParseLogLevel(cfg.Log.ConnectionLevel)
	if err != nil { // it is not set
		return log
	}
	return slog.New(atLeast{log.Handler(), least})
}

// atLeast drops the records below a level.
type atLeast struct {
	slog.Handler
	level slog.Level
}

// Enabled implements slog.Handler.
func (h atLeast) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= h.level && h.Handler.Enabled(ctx, level)
}

// WithAttrs implements slog.Handler.
func (h atLeast) WithAttrs(attrs []slog.Attr) slog.Handler {
	return atLeast{h.Handler.WithAttrs(attrs), h.level}
}

// WithGroup implements slog.Handler.
func (h atLeast) WithGroup(name string) slog.Handler {
	return atLeast{h.Handler.WithGroup(name), h.level}
}
