package command

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"warren/ctl/command/internal/logoutput"
	"warren/ctl/monitor/redact"
	"warren/ctl/server/launch"
	"warren/ctl/server/logtail"
	"warren/dataplane/base/files/textfile"
	"warren/dataplane/broker/config"
)

// nodeLog builds a node's log from its configuration, and owns the log's files and syslog connection.
type nodeLog struct {
	node     *launch.Config
	settings config.Log
	dir      string                     // base directory for relative file names
	json     bool                       // whether the console gets JSON
	files    map[string]*logoutput.File // by path; categories may share one
	failures []error
	checks   bool              // files are not opened, only checked
	file     *logoutput.File   // the main log file, or nil
	syslog   *logoutput.Syslog // nil if syslog is off
}

// openLog sets up the node's log in s. The log goes to the console, whose latest lines are also kept in memory, and to the files and the
// syslog server that the configuration or RabbitMQ's variables ask for.
func openLog(s *launch.Config, format string, env Env) (err error) {
	l := &nodeLog{node: s, settings: s.Config.Log, files: map[string]*logoutput.File{}}
	if l.json, err = consoleIsJSON(format, l.settings.ConsoleJSON); err != nil {
		return err
	}
	l.openMainFile(env)
	console := env.Stderr
	switch {
	case env.Getenv("RABBITMQ_LOGS") == "-":
		console = env.Stdout
	case !l.settings.Console && (l.file != nil || l.settings.Syslog.On):
		console = io.Discard
	}
	if _, isFile := console.(*os.File); isFile {
		console = logoutput.NewNonBlockingWriter(console, l.droppedLinesNotice(l.json, "nobody read them"))
	}
	s.LogTail = logtail.New(console)
	fileLevel, syslogLevel := l.level(l.settings.FileLevel), l.level(l.settings.Syslog.Level)
	if l.settings.Syslog.On {
		host, _ := env.Hostname() // "-" stands for an unknown host
		// The syslog connection reports its own failures to the other outputs.
		report := slog.New(l.outputs(s.LogLevel, fileLevel, nil))
		l.syslog = logoutput.OpenSyslog(l.settings.Syslog, cmp.Or(host, "-"), report)
	}
	router := &logoutput.Router{Default: l.outputs(s.LogLevel, fileLevel, syslogLevel)}
	// A category with a file of its own is logged only there. A category with only a level of its own goes to the usual outputs at that
	// level.
	for c, own := range l.settings.Categories {
		level := l.level(own.Level)
		if file := l.open(own.File); file != nil {
			router.Categories[c] = newHandler(file, l.settings.FileJSON, level)
		} else if own.Level != "" {
			router.Categories[c] = l.outputs(level, level, level)
		}
	}
	s.Log, s.CloseLog = slog.New(router), l.close
	if len(l.files) > 0 {
		s.RotateLog, s.LogFaults = l.rotate, l.faults
	}
	for _, err := range l.failures {
		s.Log.Warn("cannot write a log file; its lines go to the rest of the log", "error", err)
	}
	if l.file == nil && l.settings.FileLevel != "" {
		s.Log.Warn("log.file.level has no effect: there is no log file; set log.dir, or use log.level")
	}
	return nil
}

// checkLogFiles warns of the files that openLog could not write. It creates none.
func checkLogFiles(s *launch.Config, env Env) {
	l := &nodeLog{node: s, settings: s.Config.Log, checks: true}
	l.openMainFile(env)
	for _, own := range l.settings.Categories {
		l.open(own.File)
	}
	for _, err := range l.failures {
		s.Log.Warn("cannot write a log file; its lines would go to the rest of the log", "error", err)
	}
}

// droppedLinesNotice returns the function that makes the warning about lines that the console or a file has dropped.
func (l *nodeLog) droppedLinesNotice(json bool, cause string) func(dropped int) []byte {
	return func(dropped int) []byte {
		return l.warningLine(json, "lines of the log were dropped, because "+cause, "lines", dropped)
	}
}

// warningLine formats a warning about the log itself, which cannot go through the logger.
func (l *nodeLog) warningLine(json bool, text string, args ...any) []byte {
	var line bytes.Buffer
	slog.New(newHandler(&line, json, slog.LevelWarn)).With("node", l.node.Node).Warn(text, args...)
	return line.Bytes()
}

// level returns the level that a name stands for, or the node's if the name is empty.
func (l *nodeLog) level(name string) *slog.LevelVar {
	level, err := config.ParseLogLevel(name)
	if err != nil {
		return l.node.LogLevel
	}
	own := new(slog.LevelVar)
	own.Set(level)
	l.node.OwnLogLevels = append(l.node.OwnLogLevels, own)
	return own
}

// outputs returns a handler that writes to the console, the main file and the syslog server, each with its own minimum level.
func (l *nodeLog) outputs(console, file, syslog slog.Leveler) slog.Handler {
	handlers := []slog.Handler{newHandler(l.node.LogTail, l.json, console)}
	if l.file != nil {
		handlers = append(handlers, newHandler(l.file, l.settings.FileJSON, file))
	}
	if l.syslog != nil {
		handlers = append(handlers, l.syslog.Handler(func(w io.Writer) slog.Handler {
			return newHandler(w, l.settings.Syslog.JSON, syslog)
		}))
	}
	return slog.NewMultiHandler(handlers...)
}

// openMainFile opens the log file, if there is to be one. RABBITMQ_LOGS names the file, RABBITMQ_LOG_BASE its
// directory, for which systemd's LOGS_DIRECTORY is the default.
func (l *nodeLog) openMainFile(env Env) {
	name, dir := l.settings.File, cmp.Or(l.settings.Dir, env.Getenv("RABBITMQ_LOG_BASE"))
	if logs := env.Getenv("RABBITMQ_LOGS"); logs != "" && logs != "-" {
		name = logs
	}
	l.dir = cmp.Or(dir, env.Getenv("LOGS_DIRECTORY"), filepath.Join(l.node.DataDir, "log"))
	if name != "" || dir != "" {
		l.file = l.open(cmp.Or(name, l.node.Node+".log"))
	}
}

// open opens a log file, or returns the one already open at that path. It returns nil if the name is empty, the file cannot be written, or
// files are only being checked.
func (l *nodeLog) open(name string) *logoutput.File {
	if name == "" {
		return nil
	}
	path := filepath.Clean(name)
	if !filepath.IsAbs(name) {
		path = filepath.Join(l.dir, name)
	}
	if file := l.files[path]; file != nil {
		return file
	}
	if l.checks {
		if err := logoutput.CheckFile(path); err != nil {
			l.failures = append(l.failures, err)
		}
		return nil
	}
	rotationFailed := func(err error) []byte {
		return l.warningLine(l.settings.FileJSON, "the log file cannot be rotated, so it keeps growing; "+
			"let the node's user rename files in its directory, or truncate the file with logrotate", "error", err)
	}
	file, err := logoutput.OpenFile(path, l.settings, l.droppedLinesNotice(l.settings.FileJSON, "the file did not take them"), rotationFailed)
	if err != nil {
		l.failures = append(l.failures, err)
		return nil
	}
	l.files[path] = file
	l.node.LogFiles = append(l.node.LogFiles, path)
	return file
}

func (l *nodeLog) rotate() (failed error) {
	for _, path := range slices.Sorted(maps.Keys(l.files)) {
		if err := l.files[path].Rotate(); err != nil {
			failed = errors.Join(failed, fmt.Errorf("begin a new log file %s: %w", path, err))
		}
	}
	return failed
}

func (l *nodeLog) faults() (all []string) {
	for _, path := range slices.Sorted(maps.Keys(l.files)) {
		if err := l.files[path].Fault(); err != nil {
			all = append(all, path+": "+err.Error())
		}
	}
	return all
}

func (l *nodeLog) close() (failed error) {
	if l.syslog != nil {
		failed = l.syslog.Close()
	}
	for path, file := range l.files {
		if err := file.Close(); err != nil && !errors.Is(err, os.ErrClosed) {
			failed = errors.Join(failed, fmt.Errorf("close the log file %s: %w", path, err))
		}
	}
	return failed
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

// maxMessageOfTheDay is how much of motd_file is logged, in bytes.
const maxMessageOfTheDay = 4 << 10

// logMessageOfTheDay logs the text of motd_file, if that is set.
func logMessageOfTheDay(log *slog.Logger, path string) {
	if path == "" {
		return
	}
	if about, err := os.Stat(path); err == nil && !about.Mode().IsRegular() { // a pipe would hold up the start
		log.Warn("cannot read motd_file", "error", path+" is not a regular file")
		return
	}
	file, err := os.Open(path)
	var text []byte
	if err == nil {
		defer file.Close()
		text, err = io.ReadAll(io.LimitReader(file, maxMessageOfTheDay+1))
	}
	if err != nil {
		log.Warn("cannot read motd_file", "error", err)
		return
	}
	if len(text) > maxMessageOfTheDay {
		text = text[:maxMessageOfTheDay]
		log.Warn("motd_file is larger than its limit, and only its beginning is logged", "limit_bytes", maxMessageOfTheDay)
	}
	log.Info("message of the day", "text", strings.TrimSpace(string(textfile.Decode(text))))
}
