package config

import (
	"cmp"
	"strconv"
)

// AMQP10 says how clients of AMQP 1.0 are served. They use the listeners of AMQP 0-9-1.
type AMQP10 struct {
	// DefaultUser is the user of a client without credentials; no password is checked. With "" or "none", such clients are refused.
	DefaultUser string
	// AnonymousUser takes precedence over DefaultUser, and logs in with AnonymousPassword.
	AnonymousUser     string
	AnonymousPassword Secret
	DefaultVHost      string // "": the value of default_vhost
	// SessionMax is how many sessions a connection may have; 0: as many as channels.
	SessionMax uint16
	// ToHeaders and ToApplicationProperties switch the conversions between AMQP 0-9-1 headers and AMQP 1.0 application properties, as in
	// RabbitMQ 3.13's plugin.
	ToHeaders, ToApplicationProperties Switch
}

// Switch is a boolean setting that distinguishes "not set" from false.
type Switch struct{ Given, On bool }

// Off reports whether the flag is given as false.
func (s Switch) Off() bool { return s.Given && !s.On }

// Anonymous is the login of a client without credentials. user is "" if such clients are refused, and password is "" if
// none is checked.
func (a AMQP10) Anonymous() (user, password string) {
	user = a.DefaultUser
	if a.AnonymousUser != "" {
		user, password = a.AnonymousUser, cmp.Or(string(a.AnonymousPassword), "guest")
	}
	if user == "none" {
		return "", ""
	}
	return user, password
}

func amqp10Keys() []key {
	choice := form[Switch]{func(text string) (Switch, error) {
		on, err := parseBool(text)
		return Switch{true, on}, err
	}, func(s Switch) (string, bool) { return strconv.FormatBool(s.On), s.Given }}
	return []key{
		value("amqp1_0.default_user", func(c *Config) *string { return &c.AMQP10.DefaultUser }, optional(text())),
		value("amqp1_0.default_vhost", func(c *Config) *string { return &c.AMQP10.DefaultVHost }, optional(text())),
		value("amqp1_0.convert_app_props_to_amqp091_headers", func(c *Config) *Switch { return &c.AMQP10.ToHeaders }, choice),
		value("amqp1_0.convert_amqp091_headers_to_app_props",
			func(c *Config) *Switch { return &c.AMQP10.ToApplicationProperties }, choice),
		value("session_max_per_connection", func(c *Config) *uint16 { return &c.AMQP10.SessionMax }, optional(number[uint16](1, 65535))),
		value("anonymous_login_user", func(c *Config) *string { return &c.AMQP10.AnonymousUser }, optional(text())),
		value("anonymous_login_pass", func(c *Config) *Secret { return &c.AMQP10.AnonymousPassword }, optional(secret())),
	}
}
