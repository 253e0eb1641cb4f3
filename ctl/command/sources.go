package command

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"warren/ctl/monitor/redact"
	"warren/ctl/server/launch"
	"warren/dataplane/base/files/textfile"
	"warren/dataplane/broker/config"
)

// readConfig reads the node's configuration into s, from files and environment variables. flag is the value of --config: if it is set, only
// that file is read, and otherwise all files in the usual places.
func readConfig(s *launch.Config, flag string, env Env) ([]config.Warning, error) {
	var err error
	if s.ConfigFile, s.ConfigFiles, err = configFiles(flag, env); err != nil {
		return nil, err
	}
	if err := checkEnvFile(env); err != nil {
		return nil, configError(err)
	}
	if err := checkServiceEnvFile(env); err != nil && flag == "" {
		return nil, configError(err)
	}
	plugins, err := listedPluginNames(s.ConfigFile, env)
	if err != nil {
		return nil, configError(err)
	}
	getenv, err := withSecretFiles(env.Getenv)
	if err != nil {
		return nil, configError(err)
	}
	sources := config.Sources{
		Getenv: getenv, Node: s.Node, Open: config.OpenFiles, Private: env.temporary != nil,
		WithoutMetricsPlugin: !slices.Contains(plugins, metricsPlugin),
	}
	for _, name := range s.ConfigFiles {
		content, err := textfile.Read(name)
		if err != nil {
			return nil, &exitError{exitConfig, fmt.Sprintf("Error: read configuration: %v; another file can be named with --config", err)}
		}
		sources.Files = append(sources.Files, config.File{Name: name, Content: content})
	}
	var warnings []config.Warning
	if s.Config, warnings, err = readWithBitnami(sources, env); err != nil {
		return nil, configError(err)
	}
	s.Config.LoopbackPassword = env.bitnami.LoopbackPassword()
	ofPlugins, err := readEnabledPlugins(s, plugins, env)
	if err != nil {
		return nil, configError(err)
	}
	return slices.Concat(warnings, ofPlugins, filesLeftOut(s.ConfigFiles, env)), nil
}

// configFiles lists the files to read, in order. If flag (--config) is set, that is the only file. Otherwise they are the files in the
// usual places, of which environment variables can relocate RabbitMQ's. named is the main file if the flag or RABBITMQ_CONFIG_FILE names
// one.
func configFiles(flag string, env Env) (named string, all []string, err error) {
	main := cmp.Or(flag, env.Getenv("RABBITMQ_CONFIG_FILE"))
	if main != "" {
		if named, err = filepath.Abs(findConfig(main)); err != nil {
			return "", nil, fmt.Errorf("configuration: %w", err)
		}
		all = []string{named}
	}
	if flag != "" {
		return named, all, nil
	}
	usual := func(pattern string) string {
		if env.Etc == "" {
			return ""
		}
		return filepath.Join(env.Etc, pattern)
	}
	more := cmp.Or(env.Getenv("RABBITMQ_CONFIG_FILES"), usual("rabbitmq/conf.d/*.conf"))
	if info, err := os.Stat(more); err == nil && info.IsDir() {
		more = filepath.Join(more, "*")
	}
	patterns := []string{
		env.bitnami.CustomFile(), more, cmp.Or(env.Getenv("RABBITMQ_ADVANCED_CONFIG_FILE"), usual("rabbitmq/advanced.config")),
		usual("warren/warren.conf"), usual("warren/conf.d/*.conf"),
	}
	if main == "" {
		patterns = append([]string{usual("rabbitmq/rabbitmq.conf"), usual("rabbitmq/rabbitmq.config")}, patterns...)
	}
	for _, pattern := range patterns {
		found, err := textfile.Find("", pattern)
		if err != nil {
			return "", nil, configError(fmt.Errorf("look for the configuration %s: %w; let user %d read it, or name one file with --config",
				pattern, err, os.Getuid()))
		}
		for _, name := range found {
			if !slices.Contains(all, name) {
				all = append(all, name)
			}
		}
	}
	return named, all, nil
}

// filesLeftOut warns of the files that --config keeps from being read.
func filesLeftOut(read []string, env Env) (warnings []config.Warning) {
	_, usual, _ := configFiles("", env) // an error is possible only with --config, and then those files are not needed
	for _, name := range usual {
		if !slices.Contains(read, name) {
			warnings = append(warnings, config.Warning{File: name, Line: 1, Text: "this file is not read: --config names the only one"})
		}
	}
	return warnings
}

// findConfig adds .conf or .config where RABBITMQ_CONFIG_FILE leaves it out, as RabbitMQ allows.
func findConfig(file string) string {
	if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) || filepath.Ext(file) != "" {
		return file
	}
	for _, extension := range []string{".conf", ".config"} {
		if _, err := os.Lstat(file + extension); !errors.Is(err, os.ErrNotExist) {
			return file + extension
		}
	}
	return file
}

// configError turns err into exit status 78, with "Error: " before each line and secrets redacted.
func configError(err error) *exitError {
	lines := strings.Split(redact.Text(err.Error()), "\n")
	for i := range lines {
		lines[i] = "Error: " + lines[i]
	}
	return &exitError{exitConfig, strings.Join(lines, "\n")}
}
