package command

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/DeRuina/timberjack"

	"warren/ctl/launch"
	"warren/ctl/logtail"
	"warren/ctl/redact"
	"warren/dataplane/broker/config"
)

// openLog makes the node's log: to the console, of which the end is kept in memory, and to a file if the configuration or RabbitMQ's
// variables ask for one.
func openLog(s *launch.Config, format string, env Env) error {
	settings := s.Config.Log
	json, err := consoleIsJSON(format, settings.ConsoleJSON)
	if err != nil {
		return err
	}
	file, err := logFile(settings, s, env)
	console := env.Stderr
	switch {
	case env.Getenv("RABBITMQ_LOGS") == "-":
		console = env.Stdout
	case !settings.Console && file != nil:
		console = io.Discard
	}
	s.LogTail = logtail.New(console)
	handlers := []slog.Handler{newHandler(s.LogTail, json, s.LogLevel)}
	if file != nil {
		handlers = append(handlers, newHandler(file, settings.FileJSON, s.LogLevel))
		s.LogFile, s.RotateLog, s.CloseLog = file.Filename, file.Rotate, file.Close
	}
	s.Log = slog.New(slog.NewMultiHandler(handlers...))
	if err != nil {
		s.Log.Warn("cannot write a log file; the log goes to standard error only", "error", err)
	}
	return nil
}

// consoleIsJSON reads --log-format.
func consoleIsJSON(format string, usual bool) (bool, error) {
	switch format {
	case "":
		return usual, nil
	case "text", "json":
		return format == "json", nil
	}
	return false, &exitError{exitUsage, fmt.Sprintf("Error: --log-format: %q is neither text nor json", format)}
}

func newHandler(w io.Writer, json bool, level slog.Leveler) slog.Handler {
	options := &slog.HandlerOptions{Level: level, ReplaceAttr: redact.Attr}
	if json {
		return slog.NewJSONHandler(w, options)
	}
	return slog.NewTextHandler(w, options)
}

// logFile opens the log file; nil: there is to be none. RABBITMQ_LOGS names the file, RABBITMQ_LOG_BASE its directory, for which systemd's
// LOGS_DIRECTORY is the default.
func logFile(l config.Log, s *launch.Config, env Env) (*timberjack.Logger, error) {
	name, dir := l.File, l.Dir
	if logs := env.Getenv("RABBITMQ_LOGS"); logs != "" && logs != "-" {
		name = logs
	}
	if dir == "" {
		dir = env.Getenv("RABBITMQ_LOG_BASE")
	}
	if name == "" && dir == "" {
		return nil, nil
	}
	if name == "" {
		name = s.Node + ".log"
	}
	if dir == "" {
		dir = env.Getenv("LOGS_DIRECTORY")
	}
	if dir == "" {
		dir = filepath.Join(s.DataDir, "log")
	}
	if !filepath.IsAbs(name) {
		name = filepath.Join(dir, name)
	}
	// Found out now, since nobody is told when a line cannot be written.
	if err := os.MkdirAll(filepath.Dir(name), 0o750); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o640)
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		return nil, err
	}
	const megabyte = 1 << 20
	return &timberjack.Logger{Filename: name, MaxSize: int((l.MaxSize + megabyte - 1) / megabyte), MaxBackups: l.MaxFiles, FileMode: 0o640}, nil
}

// closeLog closes the log file, if there is one.
func closeLog(s launch.Config) error {
	if s.CloseLog == nil {
		return nil
	}
	if err := s.CloseLog(); err != nil && !errors.Is(err, os.ErrClosed) {
		return fmt.Errorf("close the log file: %w", err)
	}
	return nil
}
