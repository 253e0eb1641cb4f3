package config

import (
	"fmt"
	"regexp"
	"slices"
)

// Syslog configures a syslog server that also receives the log.
type Syslog struct {
	On        bool
	Host      string
	Port      uint16
	Transport string // udp or tcp
	RFC5424   bool   // else the header is that of RFC 3164
	Identity  string // the program's name in each line
	Facility  string
	Level     string // as Log.FileLevel
	JSON      bool
}

func defaultSyslog() Syslog {
	return Syslog{Host: "127.0.0.1", Port: 514, Transport: "udp", Identity: "rabbitmq", Facility: "daemon"}
}

// facilities are in the order of their numbers (RFC 5424, table 1).
var facilities = []string{
	"kern", "user", "mail", "daemon", "auth", "syslog", "lpr", "news", "uucp", "cron", "authpriv", "ftp", "ntp", "audit",
	"alert", "clock", "local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7",
}

// FacilityNumber returns the facility's number, which syslog lines carry.
func (s Syslog) FacilityNumber() int { return slices.Index(facilities, s.Facility) }

func syslogKeys() []key {
	of := func(c *Config) *Syslog { return &c.Log.Syslog }
	host := value("log.syslog.host", func(c *Config) *string { return &of(c).Host }, text())
	return lenient(
		value("log.syslog", func(c *Config) *bool { return &of(c).On }, flag()),
		host,
		again("log.syslog.ip", host),
		value("log.syslog.port", func(c *Config) *uint16 { return &of(c).Port }, number[uint16](1, 65535)),
		value("log.syslog.transport", func(c *Config) *string { return &of(c).Transport }, word("udp", "tcp", "tls")),
		value("log.syslog.protocol", func(c *Config) *bool { return &of(c).RFC5424 }, twoWords("rfc3164", "rfc5424")),
		value("log.syslog.identity", func(c *Config) *string { return &of(c).Identity }, syslogIdentity()),
		value("log.syslog.facility", func(c *Config) *string { return &of(c).Facility },
			synonym(word(facilities...), "kernel", "kern")),
		value("log.syslog.level", func(c *Config) *string { return &of(c).Level }, overridingLevel()),
		value("log.syslog.formatter", func(c *Config) *bool { return &of(c).JSON }, twoWords("plaintext", "json")),
	)
}

var printableName = regexp.MustCompile(`^[!-~]{1,48}$`)

func syslogIdentity() form[string] {
	return form[string]{func(s string) (string, error) {
		if !printableName.MatchString(s) {
			return "", fmt.Errorf("%q is not a name of at most 48 ASCII characters without spaces", clip(s))
		}
		return s, nil
	}, always[string]}
}

// finishSyslog switches syslog off if the unsupported transport tls is asked for, so that nothing is sent unencrypted that was meant to be
// encrypted.
func (p *parser) finishSyslog() {
	if s := &p.c.Log.Syslog; s.On && s.Transport == "tls" {
		s.On = false
		p.warn("log.syslog has no effect: the transport tls is not supported; send to a relay on this host with udp or tcp")
	}
}
