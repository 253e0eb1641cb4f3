package config

import (
	"fmt"
	"math"
	"net"
	"strconv"
	"strings"
	"time"
)

// units of memory and disk, as RabbitMQ reads them (rabbit_resource_monitor_misc): k, M and G alone are powers of 1024.
var units = map[string]uint64{
	"":  1,
	"k": 1 << 10, "ki": 1 << 10, "kib": 1 << 10, "kb": 1000,
	"m": 1 << 20, "mi": 1 << 20, "mib": 1 << 20, "mb": 1000_000,
	"g": 1 << 30, "gi": 1 << 30, "gib": 1 << 30, "gb": 1000_000_000,
	"t": 1 << 40, "ti": 1 << 40, "tib": 1 << 40, "tb": 1000_000_000_000,
}

// ParseBytes reads an amount with a unit: 2147483648, 512MB, 2GiB. Units are not case-sensitive.
func ParseBytes(text string) (uint64, error) {
	digits := 0
	for digits < len(text) && text[digits] >= '0' && text[digits] <= '9' {
		digits++
	}
	unit, known := units[strings.ToLower(strings.TrimSpace(text[digits:]))]
	if digits == 0 || !known {
		return 0, fmt.Errorf("%q is not an amount of bytes (examples: 2147483648, 512MB, 2GiB)", clip(text))
	}
	n, err := strconv.ParseUint(text[:digits], 10, 64)
	if err != nil || n > math.MaxUint64/unit {
		return 0, fmt.Errorf("%q is too large", clip(text))
	}
	return n * unit, nil
}

// parseDuration reads 500ms, 3s, 1m or, without a unit, seconds.
func parseDuration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil {
		n, errSeconds := strconv.ParseUint(text, 10, 31)
		if errSeconds != nil {
			return 0, fmt.Errorf("%q is not a duration (examples: 500ms, 3s, 2m)", clip(text))
		}
		d = time.Duration(n) * time.Second
	}
	if d < 0 {
		return 0, fmt.Errorf("%q is negative", clip(text))
	}
	return d, nil
}

func parseUint(text string, least, most uint64) (uint64, error) {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n < least || n > most {
		return 0, fmt.Errorf("%q is not a number between %d and %d", clip(text), least, most)
	}
	return n, nil
}

func notPositive(text string) bool {
	n, err := strconv.ParseInt(text, 10, 64)
	return err == nil && n <= 0
}

// parseFraction parses a decimal number from 0 to limit.
func parseFraction(text string, limit float64) (float64, error) {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(f) || f < 0 || f > limit {
		return 0, fmt.Errorf("%q is not a number from 0 to %g", clip(text), limit)
	}
	return f, nil
}

// lowerBool returns true, false, on and off in lower case, however they are written. Any other text stays as it is.
func lowerBool(text string) string {
	switch lower := strings.ToLower(text); lower {
	case "true", "false", "on", "off":
		return lower
	}
	return text
}

func parseBool(text string) (bool, error) {
	switch lowerBool(text) {
	case "true", "on":
		return true, nil
	case "false", "off":
		return false, nil
	}
	return false, fmt.Errorf("%q is neither true nor false", clip(text))
}

// parseListener reads PORT or HOST:PORT (for IPv6 [HOST]:PORT or, as RabbitMQ writes it, HOST:PORT).
func parseListener(text string) (Listener, error) {
	host, portText := "", text
	if strings.Contains(text, ":") {
		var err error
		if host, portText, err = net.SplitHostPort(text); err != nil {
			cut := strings.LastIndexByte(text, ':') // RabbitMQ's way to write IPv6: ::1:5672
			host, portText = text[:cut], text[cut+1:]
			if net.ParseIP(host) == nil {
				return Listener{}, fmt.Errorf("%q is not PORT or ADDRESS:PORT", clip(text))
			}
		}
	}
	l := Listener{Host: host}
	err := l.setPort(portText)
	return l, err
}

// setPort reads a port, of which 0 stands for any free one.
func (l *Listener) setPort(text string) error {
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return fmt.Errorf("%q is not a port between 1 and 65535, or 0 for any free port", clip(text))
	}
	l.Port, l.AnyPort = uint16(port), port == 0
	return nil
}

// portKey returns a key that sets the port of a listener, and leaves its host.
func portKey(name string, of func(*Config) *Listener) key {
	return key{name, func(p *parser, _, text string) error { return of(p.c).setPort(text) }, func(s *settings, c *Config) {
		if at := of(c); at.On() {
			s.add(name, strconv.Itoa(int(at.Port)))
		}
	}}
}

// parseAddress reads HOST:PORT, both required.
func parseAddress(text string) (string, error) {
	l, err := parseListener(text)
	if err != nil {
		return "", err
	}
	if l.Host == "" {
		return "", fmt.Errorf("%q is not HOST:PORT", clip(text))
	}
	if l.AnyPort {
		return "", fmt.Errorf("%q cannot be dialled: name a port between 1 and 65535", clip(text))
	}
	return l.Address(), nil
}

// Address is the form that net.Listen and net.Dial take.
func (l Listener) Address() string { return net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port))) }

// parseNode reads NAME@HOST.
func parseNode(text string) (string, error) {
	name, host, found := strings.Cut(text, "@")
	if !found || name == "" || host == "" || strings.ContainsAny(text, " \t/\\") || strings.Contains(host, "@") {
		return "", fmt.Errorf("%q is not a node name (name@host)", clip(text))
	}
	return text, nil
}

// parseLoopback reads HOST:PORT where HOST is an address of the loopback interface.
func parseLoopback(text string) (string, error) {
	l, err := parseListener(text)
	if err != nil {
		return "", err
	}
	if ip := net.ParseIP(l.Host); l.Host != "localhost" && (ip == nil || !ip.IsLoopback()) {
		return "", fmt.Errorf("%q is not an address of the loopback interface (example: 127.0.0.1:6060)", clip(text))
	}
	return l.Address(), nil
}

// String returns l as it is written in a file: PORT, or HOST:PORT.
func (l Listener) String() string { return strings.TrimPrefix(l.Address(), ":") }
