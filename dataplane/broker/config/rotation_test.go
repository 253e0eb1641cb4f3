package config

import (
	"strings"
	"testing"
	"time"
)

func TestRotationDates(t *testing.T) {
	const layout = "2006-01-02 15:04"
	zone := time.FixedZone("", 5*3600+1800)
	now := time.Date(2024, 1, 31, 16, 30, 0, 0, zone) // a Wednesday
	for date, want := range map[string][2]string{
		"$H30":    {"2024-01-31 17:30", "2024-01-31 18:30"},
		"$H45":    {"2024-01-31 16:45", "2024-01-31 17:45"},
		"$D0":     {"2024-02-01 00:00", "2024-02-02 00:00"},
		"$D23H15": {"2024-01-31 23:15", "2024-02-01 23:15"},
		"$W0D23":  {"2024-02-04 23:00", "2024-02-11 23:00"},
		"$W3":     {"2024-02-07 00:00", "2024-02-14 00:00"},
		"$M5D6":   {"2024-02-05 06:00", "2024-03-05 06:00"},
		"$M30D0":  {"2024-02-29 00:00", "2024-03-30 00:00"},
		"$MLD17":  {"2024-01-31 17:00", "2024-02-29 17:00"},
	} {
		d := mustParse(t, "log.file.rotation.date = "+date).Log.Date
		first := d.After(now)
		if got := [2]string{first.Format(layout), d.After(first).Format(layout)}; got != want {
			t.Errorf("%s: %v, want %v", date, got, want)
		}
	}
	if at := Default().Log.Date.After(now); !at.IsZero() {
		t.Errorf("without a date there is a rotation at %v", at)
	}
}

func TestWrongValuesThatOnlyWarn(t *testing.T) {
	for _, line := range []string{
		"log.file.rotation.date = $D24", "log.file.rotation.date = $", "log.file.rotation.date = daily", "log.queue.level = loud",
		"tcp_listen_options.backlog = many", "initial_frame_max = 4096", "log.syslog.identity = two words",
	} {
		c, warnings, err := Parse("f", []byte(line))
		if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0].Text, "has no effect: ") || len(changed(c)) > 0 {
			t.Errorf("%s: %v, %v", line, warnings, err)
		}
	}
}

func TestSyslogIsNotSentInTheClearInsteadOfTLS(t *testing.T) {
	for _, text := range []string{
		"log.syslog = true\nlog.syslog.transport = tls",
		"[{rabbit, [{log, [{syslog, [{enabled, true}]}]}]}, {syslog, [{protocol, {rfc5424, tls, [{verify, verify_peer}]}}]}].",
	} {
		if c, warnings, err := Parse("f", []byte(text)); err != nil || c.Log.Syslog.On || len(warnings) != 1 {
			t.Errorf("%s: %v, %v", text, warnings, err)
		}
	}
	means(t, as(t, "log.syslog = true", "log.syslog.host = logs", "log.syslog.port = 601", "log.syslog.transport = tcp",
		"log.syslog.protocol = rfc5424", "log.syslog.identity = bus", "log.syslog.facility = local1"),
		`[{rabbit, [{log, [{syslog, [{enabled, true}]}]}]},
		  {syslog, [{dest_host, "logs"}, {dest_port, 601}, {protocol, {rfc5424, tcp}}, {app_name, bus}, {facility, local1}]}].`)
}
