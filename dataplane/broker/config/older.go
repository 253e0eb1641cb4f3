package config

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

// withOlderListener supports RabbitMQ's older keys management.listener.*. If they ask for TLS, it rewrites them to the equivalent keys
// management.ssl.*.
func withOlderListener(lines []line) []line {
	const group = "management.listener."
	at := -1
	for i, l := range lines {
		if l.Key == group+"ssl" {
			at = i
		}
	}
	if at < 0 {
		return lines
	}
	if on, err := parseBool(lines[at].Value); err != nil || !on {
		return lines
	}
	if slices.ContainsFunc(lines, func(l line) bool { return l.Key == "management.ssl.port" }) {
		lines[at].err = errors.New("management.listener.ssl and management.ssl.port ask for two listeners with TLS, and the HTTP API " +
			"can have one; remove the keys of management.listener")
		return lines
	}
	rewritten := []line{{place: lines[at].place, Setting: Setting{"management.ssl.port", strconv.Itoa(DefaultManagementPort)}}}
	for _, l := range lines {
		switch option, isOption := strings.CutPrefix(l.Key, group+"ssl_opts."); {
		case l.Key == group+"ssl":
			continue
		case l.Key == group+"port", l.Key == group+"ip":
			l.Key = "management.ssl." + strings.TrimPrefix(l.Key, group)
		case isOption:
			l.Key = "management.ssl." + option
		}
		rewritten = append(rewritten, l)
	}
	return rewritten
}
