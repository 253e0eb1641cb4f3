package command

import (
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"
)

// warnOfVariables logs each of RabbitMQ's environment variables that is set and has no effect.
func warnOfVariables(log *slog.Logger, getenv func(string) string) {
	for _, group := range []struct{ names, why string }{
		{"BASE MNESIA_DIR QUORUM_DIR STREAM_DIR FEATURE_FLAGS_FILE", "all data are in the directory of --data, or below RABBITMQ_MNESIA_BASE"},
		{"FEATURE_FLAGS", "a new cluster has all feature flags"},
		{"LOG LOG_FF_REGISTRY", "log.level sets what is logged"},
		{"PLUGINS_DIR PLUGINS_EXPAND_DIR", "Warren has no plugins"},
		{"ALLOW_INPUT DBG CTL_ERL_ARGS DISTRIBUTION_BUFFER_SIZE MAX_NUMBER_OF_ATOMS MAX_NUMBER_OF_PROCESSES SCHEDULER_BIND_TYPE",
			"Warren does not run on Erlang"},
	} {
		for name := range strings.FieldsSeq(group.names) {
			if name = "RABBITMQ_" + name; getenv(name) != "" {
				log.Warn("environment variable has no effect", "variable", name, "reason", group.why)
			}
		}
	}
}

// writePIDFile writes the file that RABBITMQ_PID_FILE names, for which `rabbitmqctl wait` looks. remove is to be called at the end.
func writePIDFile(getenv func(string) string) (remove func() error, err error) {
	file, remove := getenv("RABBITMQ_PID_FILE"), func() error { return nil }
	if file == "" {
		return remove, nil
	}
	if err := os.WriteFile(file, []byte(strconv.Itoa(os.Getpid())), 0o644); err != nil {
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
