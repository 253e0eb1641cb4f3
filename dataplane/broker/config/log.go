package config

import (
	"fmt"
	"log/slog"
	"slices"

	"warren/dataplane/base/logs/logcategory"
)

// logKeys returns the configuration keys of the log. Of the constructors in forms.go, value makes a key that sets one field, and again an
// alias. bounded replaces the value with which RabbitMQ switches a limit off by the given limit, with a warning. lenient turns an invalid
// value into a warning.
func logKeys() []key {
	level := value("log.level", func(c *Config) *slog.Level { return &c.LogLevel }, form[slog.Level]{ParseLogLevel, levelName})
	return slices.Concat(fileKeys(), categoryKeys(), syslogKeys(), []key{
		level,
		again("log.default.level", level),
		again("log.console.level", level),
		value("motd_file", func(c *Config) *string { return &c.MessageOfTheDay }, optional(text())),
		value("log.console", func(c *Config) *bool { return &c.Log.Console }, flag()),
		value("log.console.formatter", func(c *Config) *bool { return &c.Log.ConsoleJSON }, twoWords("plaintext", "json")),
		value("log.dir", func(c *Config) *string { return &c.Log.Dir }, optional(text())),
		{"log.file", (*parser).setLogFile, func(s *settings, c *Config) {
			if c.Log.File != "" {
				s.add("log.file", c.Log.File)
			}
		}},
		value("log.file.formatter", func(c *Config) *bool { return &c.Log.FileJSON }, twoWords("plaintext", "json")),
		bounded(value("log.file.rotation.size", func(c *Config) *int64 { return &c.Log.MaxSize }, number[int64](1, 1<<40)),
			"0", fmt.Sprint(defaultLog().MaxSize)),
		bounded(value("log.file.rotation.count", func(c *Config) *int { return &c.Log.MaxFiles }, number(1, 10_000)),
			"0", "1"),
	})
}

func fileKeys() []key {
	return lenient(
		value("log.file.level", func(c *Config) *string { return &c.Log.FileLevel }, overridingLevel()),
		value("log.file.rotation.date", func(c *Config) *RotationDate { return &c.Log.Date },
			form[RotationDate]{parseRotationDate, given[RotationDate]}),
		value("log.file.rotation.compress", func(c *Config) *bool { return &c.Log.Compress }, flag()),
	)
}

func categoryKeys() (all []key) {
	file := synonym(optional(text()), "false", "") // "false" means no file
	for category := range logcategory.Count {
		of, group := func(c *Config) *LogCategory { return &c.Log.Categories[category] }, "log."+category.String()
		all = append(all,
			value(group+".level", func(c *Config) *string { return &of(c).Level }, overridingLevel()),
			value(group+".file", func(c *Config) *string { return &of(c).File }, file))
	}
	return lenient(all...)
}

// overridingLevel is the form of a level that overrides log.level for a part of the log.
func overridingLevel() form[string] {
	return form[string]{func(name string) (string, error) {
		_, err := ParseLogLevel(name)
		return name, err
	}, given[string]}
}

// WithoutOwnLevels returns the settings as they are after set_log_level, which sets one level for everything.
func (l Log) WithoutOwnLevels() Log {
	l.FileLevel, l.Syslog.Level = "", ""
	for i := range l.Categories {
		l.Categories[i].Level = ""
	}
	return l
}

// setLogFile sets log.file. The value is a name, or false for no file even if log.dir is set.
func (p *parser) setLogFile(_, value string) error {
	p.noLogFile = lowerBool(value) == "false"
	p.c.Log.File = ""
	if !p.noLogFile {
		p.c.Log.File = value
	}
	return nil
}

func (p *parser) finishLog() {
	p.finishSyslog()
	if p.noLogFile {
		p.c.Log.Dir = ""
	}
}

// ParseLogLevel reads one of RabbitMQ's names of log levels.
func ParseLogLevel(value string) (slog.Level, error) {
	for _, l := range logLevels {
		if l.name == value {
			return l.level, nil
		}
	}
	return 0, fmt.Errorf("%q is not one of debug, info, notice, warning, error, critical, none", clip(value))
}

// levelName is the name by which ParseLogLevel knows a level.
func levelName(level slog.Level) (string, bool) {
	for _, l := range logLevels {
		if level <= l.level {
			return l.name, true
		}
	}
	return "none", true
}

// logLevels are RabbitMQ's names of log levels. If several names have the same level, the first is shown.
var logLevels = []struct {
	name  string
	level slog.Level
}{
	{"debug", slog.LevelDebug}, {"info", slog.LevelInfo}, {"notice", slog.LevelInfo}, {"warning", slog.LevelWarn}, {"warn", slog.LevelWarn},
	{"error", slog.LevelError}, {"critical", slog.LevelError}, {"alert", slog.LevelError}, {"emergency", slog.LevelError}, {"none", slog.LevelError + 100},
}
