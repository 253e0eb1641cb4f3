package config

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file has the building blocks of the table of configuration keys. A key has a name, a function set that applies a value from a file,
// and a function show that lists the current value. The name may have one segment "*", whose text set receives as wild. A form reads and
// writes the values of one type.

// form is the syntax of a field's values in a configuration file. write returns false if the key is to be omitted for that value.
type form[T any] struct {
	read  func(string) (T, error)
	write func(T) (string, bool)
}

// value returns a key that sets one field.
func value[T any](name string, field func(*Config) *T, f form[T]) key {
	set := func(p *parser, _, text string) error {
		v, err := f.read(text)
		if err == nil {
			*field(p.c) = v
		}
		return err
	}
	return key{name, set, func(s *settings, c *Config) {
		if text, ok := f.write(*field(c)); ok {
			s.add(name, text)
		}
	}}
}

// always writes every value, and given writes a value unless it is the zero value.
func always[T any](v T) (string, bool) { return fmt.Sprint(v), true }

func given[T comparable](v T) (string, bool) {
	var zero T
	return fmt.Sprint(v), v != zero
}

// again returns an alias for the key k, which is accepted but not shown.
func again(name string, k key) key { return key{name: name, set: k.set} }

// accepted returns a key whose values are validated but have no effect.
func accepted[T any](name string, read func(string) (T, error)) key {
	return key{name: name, set: func(_ *parser, _, text string) error { _, err := read(text); return err }}
}

// warned returns a boolean key of which Warren supports only the value only. The other value gives the warning.
func warned(name string, only bool, warning string) key {
	return key{name: name, set: func(p *parser, _, text string) error {
		on, err := parseBool(text)
		if err == nil && on != only {
			p.warn("%s", warning)
		}
		return err
	}}
}

// bounded wraps k for a key that RabbitMQ can switch off with the special value off. Warren uses limit instead, with a warning.
func bounded(k key, off, limit string) key {
	return key{k.name, func(p *parser, wild, text string) error {
		if text == off {
			p.warn("%s = %s is not supported, %s is used", k.name, text, limit)
			text = limit
		}
		return k.set(p, wild, text)
	}, k.show}
}

// lenient wraps keys so that an invalid value gives a warning instead of preventing the start.
func lenient(keys ...key) []key {
	for i, k := range keys {
		keys[i].set = func(p *parser, wild, text string) error {
			if err := k.set(p, wild, text); err != nil {
				p.warn("%s has no effect: %v", k.name, err)
			}
			return nil
		}
	}
	return keys
}

// none returns a key that accepts only the value "none", with which RabbitMQ empties a group of keys. instead is a hint for the error about
// other values. set empties the group, and is reports whether the group is empty, so that the key is shown.
func none(name, instead string, set func(*parser), is func(*Config) bool) key {
	return key{name, func(p *parser, _, text string) error {
		if text != "none" {
			return fmt.Errorf("%q: only \"none\" is possible here%s", clip(text), instead)
		}
		set(p)
		return nil
	}, func(s *settings, c *Config) {
		if is(c) {
			s.add(name, "none")
		}
	}}
}

// list returns the key GROUP.* of a numbered list. The parser collects the values in entries, which parser.finish sorts after the last
// line. now returns the list's current values for showing.
func list[T any](name string, entries func(*parser) *[]entry[T], read func(string) (T, error), now func(*Config) []string) key {
	return key{name, func(p *parser, wild, text string) error {
		v, err := read(text)
		if err != nil {
			return err
		}
		return add(entries(p), entry[T]{wild, p.place, v})
	}, func(s *settings, c *Config) {
		for i, text := range now(c) {
			s.add(strings.TrimSuffix(name, "*")+strconv.Itoa(i+1), text)
		}
	}}
}

// set returns a key GROUP.NAME that adds a name to a set, or removes it. begin may empty the set first.
func set(name string, field func(*Config) *[]string, begin func(*parser)) key {
	group := strings.TrimSuffix(name, "*")
	return key{name, func(p *parser, wild, text string) error {
		in, err := parseBool(text)
		if err != nil {
			return err
		}
		begin(p)
		names := slices.DeleteFunc(slices.Clone(*field(p.c)), func(n string) bool { return n == wild })
		if in {
			names = append(names, wild)
		}
		*field(p.c) = slices.Sorted(slices.Values(names))
		return nil
	}, func(s *settings, c *Config) {
		for _, n := range *field(Default()) {
			if !slices.Contains(*field(c), n) {
				s.add(group+escape(n), "false")
			}
		}
		for _, n := range *field(c) {
			s.add(group+escape(n), "true")
		}
	}}
}

func text() form[string] {
	return form[string]{func(s string) (string, error) { return s, nil }, always[string]}
}

// optional wraps f for a field whose zero value means "not set", and is not shown.
func optional[T comparable](f form[T]) form[T] {
	write := f.write
	f.write = func(v T) (string, bool) {
		text, ok := write(v)
		_, is := given(v)
		return text, ok && is
	}
	return f
}

func flag() form[bool] { return form[bool]{parseBool, always[bool]} }

func number[T int | int64 | uint16 | uint32 | uint64](least, most T) form[T] {
	return form[T]{func(s string) (T, error) {
		n, err := parseUint(s, uint64(least), uint64(most))
		return T(n), err
	}, always[T]}
}

// whole is the form of a duration that is written as a whole number of minutes, seconds or milliseconds.
func whole(unit, least, most time.Duration) form[time.Duration] {
	name := map[time.Duration]string{time.Minute: "minutes", time.Second: "seconds", time.Millisecond: "milliseconds"}[unit]
	return form[time.Duration]{func(s string) (time.Duration, error) {
		n, err := parseUint(s, uint64(least/unit), uint64(most/unit))
		if err != nil {
			return 0, fmt.Errorf("%q is not a number of %s between %d and %d", clip(s), name, least/unit, most/unit)
		}
		return time.Duration(n) * unit, nil
	}, func(d time.Duration) (string, bool) { return always(int64(d / unit)) }}
}

// duration is the form of a duration that is written with its unit, and is at most a day.
func duration(least time.Duration) form[time.Duration] { return durationBetween(least, day) }

func durationBetween(least, most time.Duration) form[time.Duration] {
	return form[time.Duration]{func(s string) (time.Duration, error) {
		d, err := parseDuration(s)
		if err == nil && (d < least || d > most) {
			err = fmt.Errorf("%q is not between %v and %v", clip(s), least, most)
		}
		return d, err
	}, func(d time.Duration) (string, bool) { return durationText(d), true }}
}

const day = 24 * time.Hour

var errEncrypted = errors.New("encrypted values are not supported; write the password itself, and protect the file")

// secret is the form of a password. It refuses the encrypted values that RabbitMQ would decrypt, so that their ciphertext does not become
// the password.
func secret() form[Secret] {
	return form[Secret]{func(s string) (Secret, error) {
		if strings.HasPrefix(s, "encrypted:") {
			return "", errEncrypted
		}
		return Secret(s), nil
	}, always[Secret]}
}

func word(words ...string) form[string] {
	return form[string]{func(s string) (string, error) {
		if !slices.Contains(words, lowerBool(s)) {
			return "", fmt.Errorf("%q is not one of %s", clip(s), strings.Join(words, ", "))
		}
		return lowerBool(s), nil
	}, always[string]}
}

// synonym is f with another name for one of its values.
func synonym(f form[string], other, value string) form[string] {
	return form[string]{func(s string) (string, error) {
		if lowerBool(s) == other {
			return value, nil
		}
		return f.read(s)
	}, f.write}
}

// twoWords is a flag that is written as one of two words.
func twoWords(off, on string) form[bool] {
	return form[bool]{func(s string) (bool, error) {
		s = lowerBool(s)
		if s != off && s != on {
			return false, fmt.Errorf("%q is neither %s nor %s", clip(s), off, on)
		}
		return s == on, nil
	}, func(is bool) (string, bool) { return map[bool]string{false: off, true: on}[is], true }}
}

// relative and absolute are the forms of a Limit as a fraction and as a number of bytes. Each is shown only if the limit is of its kind.
func relative(most float64) form[Limit] {
	return form[Limit]{func(s string) (Limit, error) {
		f, err := parseFraction(s, most)
		return Limit{Relative: f}, err
	}, func(l Limit) (string, bool) { return fmt.Sprint(l.Relative), l.Absolute == 0 }}
}

func absolute() form[Limit] {
	return form[Limit]{func(s string) (Limit, error) {
		n, err := ParseBytes(s)
		return Limit{Absolute: n}, err
	}, func(l Limit) (string, bool) { return given(l.Absolute) }}
}

// durationText writes a duration in whole seconds if possible, and otherwise in whole milliseconds.
func durationText(d time.Duration) string {
	switch {
	case d%time.Second == 0:
		return fmt.Sprintf("%ds", d/time.Second)
	case d%time.Millisecond == 0:
		return fmt.Sprintf("%dms", d/time.Millisecond)
	}
	return d.String()
}

func never(*Config) bool { return false }

// texts formats values as a file would have them.
func texts[T any](values []T) (out []string) {
	for _, v := range values {
		out = append(out, fmt.Sprint(v))
	}
	return out
}

func httpURL() form[string] {
	f := text()
	f.read = func(s string) (string, error) {
		if u, err := url.Parse(s); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
			return "", fmt.Errorf("%q is not the URL of a service (http://… or https://…)", clip(hideLogin(s)))
		}
		return s, nil
	}
	f.write = func(s string) (string, bool) {
		if u, err := url.Parse(s); err == nil && u.User != nil {
			s = u.Redacted()
		}
		return s, true
	}
	return f
}

// hideLogin removes the user and the password from a URL that may be malformed.
func hideLogin(s string) string {
	if at := strings.LastIndexByte(s, '@'); at >= 0 {
		return "…" + s[at:]
	}
	return s
}
