package command

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"warren/ctl/command/internal/bitnami"
	"warren/ctl/command/internal/outfile"
	"warren/ctl/command/internal/volume"
)

// warnOfVariables logs each of RabbitMQ's environment variables that is set and has no effect.
func warnOfVariables(log *slog.Logger, env Env) {
	getenv, ignored := env.Getenv, env.bitnami.Ignored()
	for _, name := range slices.Sorted(maps.Keys(ignored)) {
		log.Warn("environment variable has no effect", "variable", name, "reason", ignored[name])
	}
	for _, group := range []struct{ names, why string }{
		{"BASE MNESIA_DIR QUORUM_DIR STREAM_DIR FEATURE_FLAGS_FILE", "all data are in the directory of --data, or below RABBITMQ_MNESIA_BASE"},
		{"FEATURE_FLAGS", "a new cluster has all feature flags"},
		{"LOG LOG_FF_REGISTRY", "log.level sets what is logged"},
		{"SSL_CACERTFILE SSL_CERTFILE SSL_KEYFILE SSL_DEPTH SSL_VERIFY SSL_FAIL_IF_NO_PEER_CERT", "listeners.ssl and ssl_options turn on TLS"},
		{"MANAGEMENT_SSL_CACERTFILE MANAGEMENT_SSL_CERTFILE MANAGEMENT_SSL_KEYFILE MANAGEMENT_SSL_DEPTH MANAGEMENT_SSL_VERIFY " +
			"MANAGEMENT_SSL_FAIL_IF_NO_PEER_CERT", "management.ssl turns on TLS"},
		{"VM_MEMORY_HIGH_WATERMARK", "vm_memory_high_watermark sets the limit"},
		{"PLUGINS_DIR PLUGINS_EXPAND_DIR", "Warren has no plugins"},
		{"ALLOW_INPUT DBG CTL_ERL_ARGS DISTRIBUTION_BUFFER_SIZE HIPE_COMPILE MAX_NUMBER_OF_ATOMS MAX_NUMBER_OF_PROCESSES SCHEDULER_BIND_TYPE",
			"Warren does not run on Erlang"},
	} {
		for name := range strings.FieldsSeq(group.names) {
			if name == "MNESIA_DIR" && getenv(volume.HomeVariable) != "" { // in the container image, it locates the volume
				continue
			}
			name = "RABBITMQ_" + name
			if getenv(name) != "" && !env.bitnami.Translates(name) {
				log.Warn("environment variable has no effect", "variable", name, "reason", group.why)
			}
		}
	}
	for _, name := range fileVariables() {
		if getenv(name) != "" && getenv(name+"_FILE") != "" {
			log.Warn("environment variable has no effect", "variable", name+"_FILE", "reason", name+" is set")
		}
	}
}

// fileVariables returns the variables whose value may come from a file, which the same variable with the suffix _FILE names.
func fileVariables() []string {
	return []string{"RABBITMQ_DEFAULT_USER", "RABBITMQ_DEFAULT_PASS", "RABBITMQ_DEFAULT_VHOST"}
}

// withSecretFiles returns a getenv that also reads the fileVariables from their files. An empty file is an error, because a default such as
// guest would otherwise apply.
func withSecretFiles(getenv func(string) string) (func(string) string, error) {
	read := map[string]string{}
	for _, name := range fileVariables() {
		file := getenv(name + "_FILE")
		if file == "" || getenv(name) != "" {
			continue
		}
		value, err := bitnami.ValueInFile(name+"_FILE", file)
		if err != nil {
			return nil, err
		}
		read[name] = value
	}
	return func(name string) string { return cmp.Or(getenv(name), read[name]) }, nil
}

// pidFile returns the pid file that `rabbitmqctl wait` looks for, or "" if the node writes none.
func pidFile(env Env) string {
	named := env.Getenv("RABBITMQ_PID_FILE")
	if layout, inImage := volume.DetectLayout(env.Getenv); inImage && named == "" {
		if node, err := defaultNode(env); err == nil {
			return layout.PIDFile(node)
		}
	}
	return named
}

// writePIDFile writes the process id to file, unless file is "". The caller calls remove on exit.
func writePIDFile(file string, getenv func(string) string) (remove func() error, err error) {
	remove = func() error { return nil }
	if file == "" {
		return remove, nil
	}
	_ = os.Mkdir(filepath.Dir(file), 0o755) // a new volume lacks the directory; Write reports any failure
	if err := outfile.Write(file, []byte(strconv.Itoa(os.Getpid())), outfile.New{Mode: 0o644}); err != nil {
		return remove, fmt.Errorf("write RABBITMQ_PID_FILE: %w", err)
	}
	if keep := getenv("RABBITMQ_KEEP_PID_FILE_ON_EXIT"); keep != "" && keep != "0" && keep != "no" && keep != "false" {
		return remove, nil
	}
	return func() error {
		if err := os.Remove(file); !os.IsNotExist(err) {
			return err
		}
		return nil
	}, nil
}
