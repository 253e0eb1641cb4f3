package command

import (
	"context"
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

// A link to itself stands for any error other than "does not exist". Unlike a missing permission, it also stops root.
func TestUnreadablePlaceEndsTheStart(t *testing.T) {
	for _, place := range []string{
		"rabbitmq", "rabbitmq/rabbitmq.conf", "rabbitmq/conf.d", "rabbitmq/conf.d/1.conf", "rabbitmq/advanced.config", "rabbitmq/enabled_plugins",
		"rabbitmq/rabbitmq-env.conf", "warren/conf.d", "warren/enabled_plugins", "warren/included", "default/warren",
	} {
		for _, target := range []string{filepath.Base(place), "nowhere"} {
			env := etcWith(t, map[string]string{"warren/warren.conf": "include included/*.conf"}, nil)
			link := filepath.Join(env.Etc, place)
			if err := errors.Join(os.MkdirAll(filepath.Dir(link), 0o700), os.Symlink(target, link)); err != nil {
				t.Fatal(err)
			}
			_, err := readConfig(&launch.Config{}, "", env)
			if exit, ok := errors.AsType[*exitError](err); !ok || exit.status != exitConfig || !strings.Contains(exit.text, link) {
				t.Errorf("%s leads to %s: got %v, want status 78 and the path", place, target, err)
			}
		}
	}
}

// A container engine mounts an empty directory if the file to mount is missing.
func TestDirectoryInPlaceOfAFileEndsTheStart(t *testing.T) {
	for _, place := range []string{"rabbitmq/rabbitmq.conf", "rabbitmq/conf.d/1.conf", "rabbitmq/enabled_plugins"} {
		_, err := readConfig(&launch.Config{}, "", etcWith(t, map[string]string{place + "/x": ""}, nil))
		if err == nil || !strings.Contains(err.Error(), place+": is a directory") {
			t.Errorf("%s: got %v", place, err)
		}
	}
}

func TestSystemdReadsTheVariablesOfTheService(t *testing.T) {
	env := etcWith(t, map[string]string{"default/warren/x": ""}, map[string]string{"INVOCATION_ID": "1"})
	if _, err := readConfig(&launch.Config{}, "", env); err != nil {
		t.Error(err)
	}
}

func TestToolWarnsOfUnreadableFiles(t *testing.T) {
	env := etcWith(t, map[string]string{"rabbitmq/enabled_plugins/x": "", "rabbitmq/rabbitmq-env.conf/x": ""}, nil)
	var out, warnings strings.Builder
	env.Stdout, env.Stderr = &out, &warnings
	env.Hostname = func() (string, error) { return "host", nil }
	env.Dial = func(context.Context, Target) (Client, error) { return nil, errors.New("no node runs") }
	if status := Main(t.Context(), []string{"rabbitmq-plugins", "list"}, env, nil); status != exitOK {
		t.Fatalf("status %d: %s", status, &warnings)
	}
	for _, file := range []string{"enabled_plugins", "rabbitmq-env.conf"} {
		if n := strings.Count(warnings.String(), file+": is a directory"); n != 1 {
			t.Errorf("%d warnings of %s in %q, want one", n, file, &warnings)
		}
	}
}
