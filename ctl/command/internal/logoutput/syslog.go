package logoutput

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/broker/config"
)

// Limits of what is sent to a syslog server.
const (
	syslogBacklog = 1024    // lines that wait; further ones are dropped
	syslogLine    = 8 << 10 // bytes; the rest of a line is cut off
	syslogTimeout = time.Second
)

// Syslog sends log lines to a syslog server in the background, so that logging never waits for the server.
type Syslog struct {
	settings config.Syslog
	host     string
	report   *slog.Logger
	waiting  chan []byte
	dropped  atomic.Int64
	stop     context.CancelFunc
	sending  sync.WaitGroup

	mu   sync.Mutex  // held while a line is formatted
	line slog.Record // the record that is being formatted
}

// OpenSyslog starts the sender. Failures are logged to report, which must not write to the same server.
func OpenSyslog(settings config.Syslog, host string, report *slog.Logger) *Syslog {
	ctx, stop := context.WithCancel(context.Background())
	s := &Syslog{settings: settings, host: host, report: report, waiting: make(chan []byte, syslogBacklog), stop: stop}
	s.sending.Go(func() { s.send(ctx) })
	return s
}

// Close stops the sender, which first spends a short time on sending the queued lines.
func (s *Syslog) Close() error {
	s.stop()
	s.sending.Wait()
	return nil
}

// Handler returns a handler for the server. format makes the handler that writes the text of each line.
func (s *Syslog) Handler(format func(io.Writer) slog.Handler) slog.Handler {
	return syslogHandler{format(syslogWriter{s}), s}
}

// syslogHandler stores each record in the Syslog while it is formatted, because the syslog header needs the record's level and time.
type syslogHandler struct {
	slog.Handler
	syslog *Syslog
}

// Handle implements slog.Handler.
func (h syslogHandler) Handle(ctx context.Context, line slog.Record) error {
	h.syslog.mu.Lock()
	defer h.syslog.mu.Unlock()
	h.syslog.line = line
	return h.Handler.Handle(ctx, line)
}

// WithAttrs implements slog.Handler.
func (h syslogHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return syslogHandler{h.Handler.WithAttrs(attrs), h.syslog}
}

// WithGroup implements slog.Handler.
func (h syslogHandler) WithGroup(name string) slog.Handler {
	return syslogHandler{h.Handler.WithGroup(name), h.syslog}
}

// syslogWriter queues each formatted line for sending, or drops it if the queue is full.
type syslogWriter struct{ *Syslog }

// Write implements io.Writer. It is called with mu held.
func (w syslogWriter) Write(text []byte) (int, error) {
	select {
	case w.waiting <- w.message(bytes.TrimSuffix(text[:min(len(text), syslogLine)], []byte{'\n'})):
	default:
		w.dropped.Add(1)
	}
	return len(text), nil
}

// message frames a line: it adds the header of RFC 3164 or RFC 5424, and over TCP a length prefix (RFC 6587).
func (s *Syslog) message(text []byte) []byte {
	priority := s.settings.FacilityNumber()*8 + severity(s.line.Level)
	layout, at := "<%d>%s %s %s[%d]: %s", s.line.Time.Format(time.Stamp)
	if s.settings.RFC5424 {
		layout, at = "<%d>1 %s %s %s %d - - %s", s.line.Time.Format("2006-01-02T15:04:05.000000Z07:00")
	}
	message := fmt.Appendf(nil, layout, priority, at, s.host, s.settings.Identity, os.Getpid(), text)
	if s.settings.Transport == "tcp" {
		return fmt.Appendf(nil, "%d %s", len(message), message)
	}
	return message
}

func severity(level slog.Level) int {
	switch {
	case level >= slog.LevelError:
		return 3
	case level >= slog.LevelWarn:
		return 4
	case level >= slog.LevelInfo:
		return 6
	}
	return 7
}

// send delivers queued lines until ctx ends, and then flushes the queue. It reports dropped lines at most once a minute.
func (s *Syslog) send(ctx context.Context) {
	server := syslogServer{
		network: s.settings.Transport, address: net.JoinHostPort(s.settings.Host, strconv.Itoa(int(s.settings.Port))),
	}
	defer server.disconnect()
	var reported time.Time
	for {
		select {
		case <-ctx.Done():
			s.flush(&server)
			return
		case message := <-s.waiting:
			err := server.send(message)
			if err != nil {
				s.dropped.Add(1)
			}
			if s.dropped.Load() > 0 && time.Since(reported) >= time.Minute {
				reported = time.Now()
				s.report.Warn("lines of the log did not reach the syslog server", "address", server.address,
					"lines", s.dropped.Swap(0), "error", err)
			}
		}
	}
}

func (s *Syslog) flush(server *syslogServer) {
	for began := time.Now(); len(s.waiting) > 0 && time.Since(began) < syslogTimeout; {
		if server.send(<-s.waiting) != nil {
			return
		}
	}
}

// syslogServer is the connection to the server. It is dialled again after each failure.
type syslogServer struct {
	network, address string
	conn             net.Conn
}

func (s *syslogServer) send(message []byte) (err error) {
	if s.conn == nil {
		if s.conn, err = net.DialTimeout(s.network, s.address, syslogTimeout); err != nil {
			return err
		}
	}
	if err = s.conn.SetWriteDeadline(time.Now().Add(syslogTimeout)); err == nil {
		_, err = s.conn.Write(message)
	}
	if err != nil {
		s.disconnect()
	}
	return err
}

func (s *syslogServer) disconnect() {
	if s.conn != nil {
		_ = s.conn.Close() // nothing more is sent either way
		s.conn = nil
	}
}
