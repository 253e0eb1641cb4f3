package command

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren/ctl/server/launch"
)

// etcWith returns an environment whose /etc has the files. ETC in a value stands for that directory.
func etcWith(t *testing.T, files, variables map[string]string) Env {
	t.Helper()
	etc := t.TempDir()
	for file, text := range files {
		file = filepath.Join(etc, file)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return Env{Etc: etc, Getenv: func(name string) string { return strings.ReplaceAll(variables[name], "ETC", etc) }}
}

func TestVariableNamesTheMainFileOnly(t *testing.T) {
	const advanced = `[{rabbit, [{default_user, <<"ops">>}]}].`
	for name, env := range map[string]Env{
		"usual places": etcWith(t, map[string]string{
			"main.conf": "", "rabbitmq/rabbitmq.conf": "nonsense", "rabbitmq/advanced.config": advanced, "rabbitmq/conf.d/1.conf": "default_vhost = shop",
		}, map[string]string{"RABBITMQ_CONFIG_FILE": "ETC/main"}),
		"named places": etcWith(t, map[string]string{"main.conf": "", "more.config": advanced, "d/1.conf": "default_vhost = shop", "d/sub/x": "nonsense"},
			map[string]string{"RABBITMQ_CONFIG_FILE": "ETC/main", "RABBITMQ_ADVANCED_CONFIG_FILE": "ETC/more.config", "RABBITMQ_CONFIG_FILES": "ETC/d"}),
	} {
		var s launch.Config
		if _, err := readConfig(&s, "", env); err != nil || s.Config.DefaultUser != "ops" || s.Config.DefaultVHost != "shop" {
			t.Errorf("%s: read %q, error %v; want the user ops and the virtual host shop", name, s.ConfigFiles, err)
		}
		warnings, err := readConfig(&s, filepath.Join(env.Etc, "main.conf"), env)
		if err != nil || len(warnings) != 2 || !strings.Contains(warnings[0].Text, "is not read") {
			t.Errorf("%s, with --config: warnings %v, error %v; want one for each of the other two files", name, warnings, err)
		}
	}
}

func TestRestrictionsThatCannotBeReadEndTheStart(t *testing.T) {
	const listener = "listeners.ssl.1 = 5671\nssl_options.certfile = c\nssl_options.keyfile = k\n"
	for want, env := range map[string]Env{
		"RABBITMQ_NODE_IP_ADDRESS needs a shell": etcWith(t, map[string]string{"rabbitmq/rabbitmq-env.conf": "NODE_IP_ADDRESS=$(hostname -i)"}, nil),
		"RABBITMQ_CONFIG_FILE needs a shell":     etcWith(t, map[string]string{"env": "CONFIG_FILE=`pwd`/x"}, map[string]string{"RABBITMQ_CONF_ENV_FILE": "ETC/env"}),
		"without trust_store.directory": etcWith(t,
			map[string]string{"rabbitmq/rabbitmq.conf": listener, "rabbitmq/enabled_plugins": "[rabbitmq_trust_store]."}, nil),
	} {
		if _, err := readConfig(&launch.Config{}, "", env); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
