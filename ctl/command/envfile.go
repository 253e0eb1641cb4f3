package command

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"warren/dataplane/base/files/textfile"
	"warren/dataplane/broker/config"
)

// withEnvFile adds to the environment what a file like RabbitMQ's rabbitmq-env.conf sets: lines NAME=VALUE, which stand for the variable
// RABBITMQ_NAME. The environment itself takes precedence. The file is a shell script, of which only such lines count.
func withEnvFile(getenv func(string) string, file string) func(string) string {
	set, _ := readEnvFile(file)
	return func(name string) string { return cmp.Or(getenv(name), set[name]) }
}

// readScript returns the text of a shell script with its line ends normalised to line feeds. Everything but its comments must be valid
// UTF-8. A script that does not exist is empty.
func readScript(file string) (string, error) {
	content, _, err := textfile.ReadOptional(file)
	if err != nil {
		return "", err
	}
	script := strings.Join(slices.Collect(textfile.Lines(string(textfile.Decode(content)))), "\n")
	if err := textfile.CheckValue(strings.Join(shellLines(script), "\n")); err != nil {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	return script, nil
}

// readEnvFile returns the variables of a file, and the names of those whose values would need a shell.
func readEnvFile(file string) (set map[string]string, unread []string) {
	content, _ := readScript(file) // most nodes have no such file; checkEnvFile reports an unreadable one
	set = map[string]string{}
	for _, text := range shellLines(content) {
		for _, word := range assignments(text) {
			name, value, _ := strings.Cut(word.text, "=")
			name = "RABBITMQ_" + strings.TrimPrefix(name, "RABBITMQ_")
			if word.expands {
				unread = append(unread, name)
			} else {
				set[name] = value
			}
		}
	}
	return set, unread
}

// skippedCommands returns the commands of a file that could set variables in a shell but are ignored here, such as "source". It returns
// only the first word of each, because the rest may be a secret.
func skippedCommands(file string) (skipped []string) {
	content, _ := readScript(file) // checkEnvFile reports an unreadable file
	for _, command := range shellLines(content) {
		words := shellWords(command)
		if len(words) == 0 || len(assignments(command)) > 0 {
			continue
		}
		assigns := func(w shellWord) bool { return strings.Index(w.text, "=") > 0 && w.text != "==" && w.text != "!=" }
		if first := words[0].text; first == "." || first == "source" || slices.ContainsFunc(words[1:], assigns) {
			skipped = append(skipped, first)
		}
	}
	return skipped
}

// shellWord is a word without its quotes. expands says that a shell would replace a part of it.
type shellWord struct {
	text    string
	expands bool
}

// assignments returns the words NAME=VALUE with which a command begins, or which it exports.
func assignments(command string) (all []shellWord) {
	for i, word := range shellWords(command) {
		name, _, assigns := strings.Cut(word.text, "=")
		if assigns && !strings.ContainsAny(name, " \t#$") {
			all = append(all, word)
		} else if i > 0 || word.text != "export" && word.text != "readonly" {
			break
		}
	}
	return all
}

// shellWords splits a command at the spaces and tabs outside quotes.
func shellWords(command string) (words []shellWord) {
	var word shellWord
	var quote rune // the open quote, or 0
	for _, c := range command + " " {
		switch {
		case c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		case quote == 0 && (c == ' ' || c == '\t'):
			if word.text != "" {
				words = append(words, word)
			}
			word = shellWord{}
		default:
			word.text += string(c)
			word.expands = word.expands || quote != '\'' && (c == '$' || c == '`')
		}
	}
	if word.text != "" { // an unclosed quote
		words = append(words, word)
	}
	return words
}

// shellLines splits a script into commands, without comments. As in a shell, a command continues after a backslash and within quotes, and a
// semicolon ends it.
func shellLines(script string) (lines []string) {
	var line []byte
	var quote byte // the open quote, or 0
	for i := 0; i < len(script); i++ {
		switch c := script[i]; {
		case c == '\\' && quote != '\'' && i+1 < len(script):
			i++
			if script[i] != '\n' {
				line = append(line, c, script[i])
			}
		case quote == 0 && c == '#' && (len(line) == 0 || line[len(line)-1] == ' ' || line[len(line)-1] == '\t'):
			comment, _, _ := strings.Cut(script[i:], "\n")
			i += len(comment) - 1
		case quote == 0 && (c == '\n' || c == ';'):
			lines = append(lines, string(line))
			line = nil
		default:
			if c == quote {
				quote = 0
			} else if quote == 0 && (c == '"' || c == '\'') {
				quote = c
			}
			line = append(line, c)
		}
	}
	return append(lines, string(line))
}

// rabbitEnvFile is where rabbitmq-env.conf is; etc may be empty.
func rabbitEnvFile(getenv func(string) string, etc string) string {
	if named := getenv("RABBITMQ_CONF_ENV_FILE"); named != "" || etc == "" {
		return named
	}
	return filepath.Join(etc, "rabbitmq", "rabbitmq-env.conf")
}

// serviceEnvFile returns the file with the variables of the packaged service, or "" if etc is.
func serviceEnvFile(etc string) string {
	if etc == "" {
		return ""
	}
	return filepath.Join(etc, "default", "warren")
}

// checkServiceEnvFile fails if the variables of the packaged service are unreadable. Under systemd that is no fault, because systemd has
// read the file as root and has passed the variables on.
func checkServiceEnvFile(env Env) error {
	if _, err := readScript(serviceEnvFile(env.Etc)); err != nil && env.Getenv("INVOCATION_ID") == "" {
		return fmt.Errorf("%w; let the node's user read it, or name the configuration with --config", err)
	}
	return nil
}

// warnOfUnreadableEnvFiles warns of each file of variables that the tool cannot read, since the node's name may be in it.
func (c *call) warnOfUnreadableEnvFiles() {
	for _, file := range []string{serviceEnvFile(c.env.Etc), rabbitEnvFile(c.env.Getenv, c.env.Etc)} {
		if _, err := readScript(file); err != nil {
			c.warn(fmt.Sprintf("%v; if that file names the node, pass the name with --node", err))
		}
	}
}

// checkEnvFile fails if rabbitmq-env.conf is unreadable, or if a variable in it that may restrict access needs a shell to be evaluated. The
// node would otherwise start without that restriction.
func checkEnvFile(env Env) error {
	file := rabbitEnvFile(env.Getenv, env.Etc)
	switch _, err := readScript(file); {
	case errors.Is(err, os.ErrPermission):
		return fmt.Errorf("%w; let the node's user read it, or name another file in RABBITMQ_CONF_ENV_FILE", err)
	case err != nil:
		return fmt.Errorf("%w; name another file in RABBITMQ_CONF_ENV_FILE", err)
	}
	restricting := []string{
		"RABBITMQ_NODE_IP_ADDRESS", "RABBITMQ_CONFIG_FILE", "RABBITMQ_CONFIG_FILES", "RABBITMQ_ADVANCED_CONFIG_FILE",
		"RABBITMQ_DEFAULT_USER", "RABBITMQ_DEFAULT_PASS", "RABBITMQ_DEFAULT_USER_FILE", "RABBITMQ_DEFAULT_PASS_FILE",
		"RABBITMQ_ENABLED_PLUGINS_FILE",
	}
	_, unread := readEnvFile(file)
	for _, name := range unread {
		if env.Getenv(name) == "" && slices.Contains(slices.Concat(restricting, config.ArgumentVariables()), name) {
			return fmt.Errorf("%s: the value of %s needs a shell; write it out, or set the variable in the environment", file, name)
		}
	}
	return nil
}
