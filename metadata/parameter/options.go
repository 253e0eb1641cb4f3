package parameter

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Options holds the connection settings from the query of a URI, with the defaults filled in.
type Options struct {
	Heartbeat, ConnectTimeout time.Duration
	// FrameMax and ChannelMax are 0 where the broker's limits apply.
	FrameMax, ChannelMax int
	Mechanisms           []string

	CACertFile, CertFile, KeyFile, KeyPassword string
	// ServerName is sent in the TLS handshake, and must match the broker's certificate. If it is "", neither is done.
	ServerName string
	// SkipVerify accepts any certificate.
	SkipVerify bool
	// Depth is how many intermediate certificates a chain may have.
	Depth int

	// These fields apply only to AMQP 1.0. SASL is plain, anon, external or none. An IdleTimeout of 0 means no timeout.
	Hostname, ContainerID, SASL string
	IdleTimeout                 time.Duration
	// TLSVersions are those that may be used, such as tlsv1.2; nil: all.
	TLSVersions []string
}

var (
	connectionOptions = []string{"heartbeat", "connection_timeout", "channel_max", "frame_max", "auth_mechanism"}
	// fail_if_no_peer_cert is accepted without effect, because it concerns only servers, as in RabbitMQ.
	tlsOptions = []string{"cacertfile", "certfile", "keyfile", "password", "verify", "server_name_indication", "depth", "fail_if_no_peer_cert"}
)

// Options parses the URI's query. It ignores the options that CheckOptions refuses, because earlier releases have stored such URIs.
func (u URI) Options() Options {
	o, _ := u.options()
	return o
}

// CheckOptions refuses options that are invalid or would have no effect. The error quotes no value, because a value may be a password.
func (u URI) CheckOptions() error {
	_, err := u.options()
	return err
}

// options parses the URI's query, and returns the first error together with all options that are valid. A URI without a host (IsLocal) means
// this cluster, and takes no options.
func (u URI) options() (o Options, err error) {
	o = Options{Heartbeat: 10 * time.Second, ConnectTimeout: 10 * time.Second, ServerName: u.Host, Depth: 10}
	known := connectionOptions
	if u.amqp10 {
		known = amqp10Options
		o.setAMQP10Defaults(u)
	}
	_, query, _ := strings.Cut(u.text, "?")
	for pair := range strings.SplitSeq(query, "&") {
		name, escaped, _ := strings.Cut(pair, "=")
		value, fault := url.PathUnescape(escaped)
		switch {
		case pair == "":
		case !slices.Contains(known, name) && !slices.Contains(tlsOptions, name):
			fault = fmt.Errorf("it has an unknown option; the options are %s", strings.Join(slices.Concat(known, tlsOptions), ", "))
		case (slices.Contains(tlsOptions, name) || name == "versions") && !u.Secure:
			fault = fmt.Errorf("option %s needs the scheme amqps", name)
		case u.IsLocal:
			fault = fmt.Errorf("option %s needs a host: without one, no network is used", name)
		case fault != nil:
			fault = fmt.Errorf("option %s is not URL-encoded", name)
		default:
			fault = o.set(name, value)
			if fault != nil {
				fault = fmt.Errorf("option %s %w", name, fault)
			}
		}
		err = cmp.Or(err, fault)
	}
	if o.Mechanisms == nil {
		o.Mechanisms = []string{"PLAIN", "AMQPLAIN"}
	}
	if o.CertFile == "" && o.KeyFile != "" {
		err = cmp.Or(err, errors.New("option keyfile needs certfile"))
	}
	o.KeyFile = cmp.Or(o.KeyFile, o.CertFile) // without keyfile, the key is in the certificate's file
	return o, err
}

// set validates and stores one known option. Its error completes a sentence that begins with the option's name.
func (o *Options) set(name, value string) error {
	between := func(least, most int, set func(int)) error {
		n, err := strconv.Atoi(value)
		if err != nil || n > most || n < least {
			return fmt.Errorf("must be a number from %d to %d", least, most)
		}
		set(n)
		return nil
	}
	among := func(words ...string) error {
		if !slices.Contains(words, value) {
			return fmt.Errorf("must be one of %s", strings.Join(words, ", "))
		}
		return nil
	}
	switch name {
	case "heartbeat":
		return between(0, math.MaxUint16, func(n int) {
			o.Heartbeat = time.Duration(n) * time.Second
			if o.SASL != "" { // SASL is set only for AMQP 1.0, which sends two heartbeats per idle timeout
				o.IdleTimeout = 2 * o.Heartbeat
			}
		})
	case "connection_timeout":
		return between(1, math.MaxInt32, func(n int) { o.ConnectTimeout = time.Duration(n) * time.Millisecond })
	case "channel_max":
		if value != "0" { // a connection needs three channels: for messages, for bindings, and to look for queues
			return between(3, math.MaxUint16, func(n int) { o.ChannelMax = n })
		}
	case "frame_max":
		if value != "0" {
			return between(4096, math.MaxInt32, func(n int) { o.FrameMax = n })
		}
	case "max_frame_size":
		return between(1024, math.MaxInt32, func(n int) { o.FrameMax = n })
	case "idle_time_out":
		return between(0, math.MaxInt32, func(n int) { o.IdleTimeout = time.Duration(n) * time.Millisecond })
	case "versions":
		o.TLSVersions = strings.Split(value, ",")
		if !slices.Contains(o.TLSVersions, "tlsv1.2") && !slices.Contains(o.TLSVersions, "tlsv1.3") {
			return errors.New("must include tlsv1.2 or tlsv1.3")
		}
	case "hostname":
		o.Hostname = value
	case "container_id":
		o.ContainerID = value
	case "sasl":
		o.SASL = value
		return among("plain", "anon", "external", "none")
	case "depth":
		return between(0, 255, func(n int) { o.Depth = n })
	case "auth_mechanism":
		value = strings.ToLower(value)
		if err := among("plain", "amqplain", "external"); err != nil {
			return err
		}
		o.Mechanisms = append(o.Mechanisms, strings.ToUpper(value))
	case "verify":
		o.SkipVerify = value == "verify_none"
		return among("verify_peer", "verify_none")
	case "fail_if_no_peer_cert":
		return among("true", "false")
	case "server_name_indication":
		o.ServerName = cmp.Or(value, o.ServerName)
		if value == "disable" {
			o.ServerName = ""
		}
	default:
		*map[string]*string{"cacertfile": &o.CACertFile, "certfile": &o.CertFile, "keyfile": &o.KeyFile, "password": &o.KeyPassword}[name] = value
	}
	return nil
}
