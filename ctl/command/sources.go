package command

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"warren/ctl/launch"
	"warren/dataplane/broker/config"
)

// readConfig fills in the node's configuration: from the one file that is named by a flag, or else from all files in the usual places,
// and from environment variables.
func readConfig(s *launch.Config, flag string, env Env) ([]config.Warning, error) {
	var err error
	if s.ConfigFile, s.ConfigFiles, err = configFiles(flag, env); err != nil {
		return nil, err
	}
	sources := config.Sources{Getenv: env.Getenv, Node: s.Node, Open: config.OpenFiles}
	for _, name := range s.ConfigFiles {
		content, err := os.ReadFile(name)
		if err != nil {
			return nil, &exitError{exitConfig, fmt.Sprintf("Error: read configuration: %v; another file can be named with --config", err)}
		}
		sources.Files = append(sources.Files, config.File{Name: name, Content: content})
	}
	var warnings []config.Warning
	if s.Config, warnings, err = config.Read(sources); err != nil {
		return nil, configError(err)
	}
	return append(warnings, readEnabledPlugins(s, env)...), nil
}

// configFiles lists the files to read, in order: the one that the flag or RABBITMQ_CONFIG_FILE names, and no other; or, if none is named,
// those in the usual places.
func configFiles(flag string, env Env) (named string, all []string, err error) {
	if flag == "" {
		flag = env.Getenv("RABBITMQ_CONFIG_FILE")
	}
	if flag != "" {
		if named, err = filepath.Abs(findConfig(flag)); err != nil {
			return "", nil, fmt.Errorf("configuration: %w", err)
		}
		return named, []string{named}, nil
	}
	if env.Etc == "" {
		return "", nil, nil
	}
	main := "rabbitmq/rabbitmq.conf"
	if _, err := os.Stat(filepath.Join(env.Etc, main)); errors.Is(err, os.ErrNotExist) {
		main = "rabbitmq/rabbitmq.config"
	}
	advanced := env.Getenv("RABBITMQ_ADVANCED_CONFIG_FILE")
	if advanced == "" {
		advanced = filepath.Join(env.Etc, "rabbitmq", "advanced.config")
	}
	for _, pattern := range []string{
		filepath.Join(env.Etc, main), filepath.Join(env.Etc, "rabbitmq/conf.d/*.conf"), advanced,
		filepath.Join(env.Etc, "warren/warren.conf"), filepath.Join(env.Etc, "warren/conf.d/*.conf"),
	} {
		found, err := filepath.Glob(pattern) // sorted
		if err != nil {
			return "", nil, fmt.Errorf("find configuration %s: %w", pattern, err)
		}
		all = append(all, found...)
	}
	return "", all, nil
}

// findConfig adds .conf or .config where RABBITMQ_CONFIG_FILE leaves it out, as RabbitMQ allows.
func findConfig(file string) string {
	if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) || filepath.Ext(file) != "" {
		return file
	}
	for _, extension := range []string{".conf", ".config"} {
		if _, err := os.Stat(file + extension); err == nil {
			return file + extension
		}
	}
	return file
}

// configError is one line for each fault.
func configError(err error) *exitError {
	lines := strings.Split(err.Error(), "\n")
	for i := range lines {
		lines[i] = "Error: " + lines[i]
	}
	return &exitError{exitConfig, strings.Join(lines, "\n")}
}
