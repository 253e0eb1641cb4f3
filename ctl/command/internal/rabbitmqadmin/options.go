package rabbitmqadmin

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"warren/dataplane/base/files/textfile"
)

// options holds the parsed command line, completed from the configuration file and the defaults.
type options struct {
	set         *pflag.FlagSet
	text        map[string]*string // the values of the options in given, and of base-uri
	quiet       bool
	format      string
	sort        string
	sortReverse bool // reverse the sort order
	depth       int
	limit       time.Duration // the timeout of a request
	warning     string        // a line for standard error, or ""
	words       []string      // the command and its arguments
}

// given lists the string options that a configuration file may also set, under the same name with _ for -.
var given = []struct{ name, short, defaultValue, about string }{
	{"host", "H", "localhost", "host"},
	{"port", "P", "15672", "port"},
	{"path-prefix", "", "", "path prefix before /api"},
	{"vhost", "V", "", "virtual host (all for list, / for everything else)"},
	{"username", "u", "guest", "user"},
	{"password", "p", "guest", "password"},
	{"ssl-key-file", "", "", "key of the client's certificate"},
	{"ssl-cert-file", "", "", "the client's certificate"},
	{"ssl-ca-cert-file", "", "", "CA certificates to verify the server with"},
	{"declare-vhost", "", "", ""}, // for configuration files only
}

func newOptions() *options {
	o := &options{set: pflag.NewFlagSet("rabbitmqadmin", pflag.ContinueOnError), text: map[string]*string{}}
	f := o.set
	f.SortFlags = false
	f.SetOutput(io.Discard) // the caller reports errors
	f.Usage = func() {}
	f.StringP("config", "c", "", "configuration file (~/.rabbitmqadmin.conf)")
	f.StringP("node", "N", "", "section of the configuration file (default)")
	for _, g := range given {
		o.text[g.name] = f.StringP(g.name, g.short, g.defaultValue, g.about)
	}
	_ = f.MarkHidden("declare-vhost") // cannot fail: the flag is defined above
	o.text["base-uri"] = f.StringP("base-uri", "U", "", "URI of the HTTP API, instead of host, port and prefix")
	f.BoolVarP(&o.quiet, "quiet", "q", false, "suppress status messages")
	f.BoolP("ssl", "s", false, "use TLS")
	f.Bool("ssl-disable-hostname-verification", false, "accept a certificate for another name")
	f.BoolP("ssl-insecure", "k", false, "do not check the certificate")
	f.Float64P("request-timeout", "t", 120, "seconds")
	f.StringVarP(&o.format, "format", "f", "table", "output format: "+strings.Join(formatNames(), ", "))
	f.StringVarP(&o.sort, "sort", "S", "", "column to sort by")
	f.BoolVarP(&o.sortReverse, "sort-reverse", "R", false, "reverse the sort order")
	f.IntVarP(&o.depth, "depth", "d", 1, "maximum depth of nested columns")
	f.Bool("version", false, "print the version")
	f.Bool("bash-completion", false, "print the bash completion script")
	f.BoolP("help", "h", false, "print this")
	var names []string
	f.VisitAll(func(flag *pflag.Flag) { names = append(names, flag.Name) })
	f.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(expandAbbreviation(name, names))
	})
	return o
}

// expandAbbreviation completes an abbreviation that fits only one name, as RabbitMQ's tool does. Puppet writes --user.
func expandAbbreviation(abbreviation string, names []string) string {
	fitting := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !strings.HasPrefix(name, abbreviation) })
	if len(fitting) == 1 {
		return fitting[0]
	}
	return abbreviation
}

func readOptions(args []string) (*options, error) {
	o := newOptions()
	if err := o.set.Parse(args); err != nil {
		return nil, usagef("%v", err)
	}
	if !isFormat(o.format) {
		return nil, usagef("format must be one of %s, not %q", strings.Join(formatNames(), ", "), o.format)
	}
	o.words = o.set.Args()
	if err := o.applyConfigFile(); err != nil {
		return nil, err
	}
	seconds, err := o.set.GetFloat64("request-timeout")
	o.limit = time.Duration(seconds * float64(time.Second))
	return o, err
}

func (o *options) flag(name string) bool {
	on, _ := o.set.GetBool(name) // cannot fail: callers name defined flags
	return on
}

// applyConfigFile sets from the configuration file the options that the command line does not set.
func (o *options) applyConfigFile() error {
	file, node := o.set.Lookup("config").Value.String(), o.set.Lookup("node").Value.String()
	path := file
	if path == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return nil // no home directory, so no default file
		}
		path = filepath.Join(home, ".rabbitmqadmin.conf")
	}
	text, err := textfile.Read(path)
	if err != nil {
		if file != "" {
			return fmt.Errorf("*** Could not read %s: %w", path, err)
		}
		if !errors.Is(err, os.ErrNotExist) {
			o.warning = fmt.Sprintf("Warning: %v; the options in that file are not used\n", err)
		}
		return nil
	}
	section := node
	if section == "" {
		section = "default"
	}
	text = textfile.Decode(text)
	if bytes.IndexByte(text, 0) >= 0 {
		return fmt.Errorf("*** %s: %w", path, textfile.ErrNUL)
	}
	values, found := readSection(string(text), section)
	if !found && node != "" {
		return fmt.Errorf("*** %s has no section %s", path, section)
	}
	for key, value := range values {
		if err := textfile.CheckValue(value); err != nil {
			return fmt.Errorf("*** %s: %s: %w", path, key, err)
		}
		name := strings.ReplaceAll(key, "_", "-")
		if name == "hostname" {
			name = "host"
		}
		if f := o.set.Lookup(name); f != nil && !f.Changed {
			if err := o.set.Set(name, value); err != nil {
				return fmt.Errorf("*** %s: %s = %s: %w", path, key, value, err)
			}
		}
	}
	return nil
}

// comment matches a comment in the configuration file. Its # must follow white space or start the line, so that a password may contain that
// character.
var comment = regexp.MustCompile(`(^|\s)#.*`)

// readSection reads the lines NAME = VALUE below [section].
func readSection(text, section string) (values map[string]string, found bool) {
	values = map[string]string{}
	here := false
	for line := range textfile.Lines(text) {
		line = strings.TrimSpace(comment.ReplaceAllString(line, ""))
		if strings.HasPrefix(line, "[") {
			here = strings.Trim(line, "[]") == section
			found = found || here
			continue
		}
		if key, value, ok := strings.Cut(line, "="); ok && here {
			values[strings.ToLower(strings.TrimSpace(key))] = strings.TrimSpace(value)
		}
	}
	return values, found
}

// declareVHost is the virtual host of commands that need one.
func (o *options) declareVHost() string {
	for _, name := range []string{"declare-vhost", "vhost"} {
		if v := *o.text[name]; v != "" {
			return v
		}
	}
	return "/"
}
