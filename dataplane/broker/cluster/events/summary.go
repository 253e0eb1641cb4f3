package events

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// At most summaryLines log lines with the same message are written in each summaryPeriod. Further lines are only counted.
const (
	summaryLines  = 100
	summaryPeriod = 10 * time.Second
)

// Summarised returns a logger for lines that would repeat for each queue. When a message repeats too often, its further lines are replaced
// by one line with their count. Loggers derived from it by With share the counts, and cost little memory.
func Summarised(log *slog.Logger) *slog.Logger {
	return slog.New(summaryHandler{summary: &summary{next: log.Handler(), counts: map[string]*repeats{}}})
}

type summary struct {
	next slog.Handler

	mu     sync.Mutex
	counts map[string]*repeats // by message; bounded, because messages are constants
}

type repeats struct {
	since time.Time
	lines int
}

type summaryHandler struct {
	*summary
	attrs []slog.Attr
}

// Enabled implements slog.Handler.
func (h summaryHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return h.next.Enabled(ctx, l)
}

// WithAttrs implements slog.Handler.
func (h summaryHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return summaryHandler{h.summary, slices.Concat(h.attrs, attrs)}
}

// WithGroup implements slog.Handler. Lines in a group are not summarised.
func (h summaryHandler) WithGroup(name string) slog.Handler {
	return h.next.WithAttrs(h.attrs).WithGroup(name)
}

// Handle implements slog.Handler.
func (h summaryHandler) Handle(ctx context.Context, r slog.Record) error {
	if !h.admit(r.Level, r.Message) {
		return nil
	}
	line := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	line.AddAttrs(h.attrs...)
	r.Attrs(func(a slog.Attr) bool {
		line.AddAttrs(a)
		return true
	})
	return h.next.Handle(ctx, line)
}

// admit counts a line and says whether it is written.
func (s *summary) admit(level slog.Level, message string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, r := time.Now(), s.counts[message]
	if r == nil || now.Sub(r.since) >= summaryPeriod {
		r = &repeats{since: now}
		s.counts[message] = r
	}
	r.lines++
	if r.lines == summaryLines+1 {
		time.AfterFunc(r.since.Add(summaryPeriod).Sub(now), func() { s.logOmitted(level, message, r) })
	}
	return r.lines <= summaryLines
}

func (s *summary) logOmitted(level slog.Level, message string, r *repeats) {
	s.mu.Lock()
	omitted := r.lines - summaryLines
	s.mu.Unlock()
	slog.New(s.next).Log(context.Background(), level, message, "similar_lines_omitted", omitted, "within", summaryPeriod)
}
