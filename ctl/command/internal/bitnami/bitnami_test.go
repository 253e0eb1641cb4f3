package bitnami

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/broker/config"
)

// container reads variables, which are written without their prefix and separated by semicolons.
func container(root, variables string) (Environment, error) {
	set := map[string]string{}
	for assignment := range strings.SplitSeq(variables, ";") {
		name, value, _ := strings.Cut(assignment, "=")
		set[prefix+name] = value
	}
	return Read(func(name string) string { return set[name] }, root, false)
}

// configuration returns the lines that `rabbitmqctl environment` would show for variables and a file.
func configuration(t *testing.T, variables, file string) (*config.Config, []string, error) {
	t.Helper()
	e, ofFiles := container(t.TempDir(), variables)
	settings, err := e.Settings()
	if err := errors.Join(ofFiles, err); err != nil {
		return nil, nil, err
	}
	sources := config.Sources{Variables: settings, Getenv: e.Getenv, Files: []config.File{{Name: "f", Content: []byte(file)}}}
	c, _, err := config.Read(sources)
	if err != nil {
		return nil, nil, err
	}
	sources.Variables = append(settings, e.LoopbackUsersSetting(c)...)
	if c, _, err = config.Read(sources); err != nil {
		return nil, nil, err
	}
	var lines []string
	for _, s := range c.Settings() {
		lines = append(lines, s.Key+"="+s.Value)
	}
	return c, lines, nil
}

func TestVariablesBecomeSettings(t *testing.T) {
	const tls = "SSL_CERTFILE=c;SSL_KEY_FILE=k;SSL_CACERTFILE=a"
	for _, c := range []struct{ variables, file, want string }{
		{"VHOST=v", "", "default_user=guest default_vhost=v"},
		{"ERLANG_COOKIE=a-shared-cookie", "", "default_user=guest -loopback_users.user=true"},
		{"ERLANG_COOKIE=a-shared-cookie;DEFAULT_PASS=p", "", "default_user=guest"},
		{"ERL_COOKIE=a-shared-cookie;ERLANG_COOKIE=another-cookie", "", "default_user=user"},
		{"PASSWORD=p", "", "default_user=user -loopback_users.user=true"},
		{"USERNAME=a", "", "default_user=a -loopback_users.a=true"},
		{"USERNAME=a.b;MANAGEMENT_ALLOW_WEB_ACCESS=no", "", `default_user=a.b loopback_users.a\.b=true`},
		{"USERNAME=a", "default_pass = p", "-loopback_users.a=true"},
		{"USERNAME=a", "loopback_users.a = false", "-loopback_users.a=true"},
		{"NODE_TYPE=stats;MANAGEMENT_ALLOW_WEB_ACCESS=true", "", "default_user=user -loopback_users.user=true"},
		{"USERNAME=a;PASSWORD=p;MANAGEMENT_ALLOW_WEB_ACCESS=false", "", "loopback_users.a=true"},
		{"USERNAME=a;PASSWORD=p;DEFAULT_USER=b", "", "default_user=b"},
		{"USERNAME=a;PASSWORD=p", "default_user = b", "default_user=b"},
		{"VHOSTS=a /b", "", "warren.default_vhosts.1=a warren.default_vhosts.2=/b"},
		{"LOAD_DEFINITIONS=yes;DEFINITIONS_FILE=/d;PASSWORD=p", "", "load_definitions=/d warren.load_definitions.add_default_user=true"},
		{"NODE_TYPE=queue-ram;CLUSTER_NODE_NAME=r@a", "", "cluster_formation.classic_config.nodes.1=r@a warren.cluster_formation.join_only=true"},
		{"CLUSTER_NODE_NAME=r@a", "", "-cluster_formation.classic_config.nodes.1=r@a"},
		{"VM_MEMORY_HIGH_WATERMARK=50%;DISK_FREE_LIMIT={mem_relative, 1.5}", "", "vm_memory_high_watermark.relative=0.5 disk_free_limit.relative=1.5"},
		{"VM_MEMORY_HIGH_WATERMARK=1MiB;DISK_FREE_RELATIVE_LIMIT=2;DISK_FREE_ABSOLUTE_LIMIT=1MB", "",
			"vm_memory_high_watermark.absolute=1048576 disk_free_limit.absolute=1000000"},
		{"NODE_PORT_NUMBER=5673;MANAGER_PORT_NUMBER=80", "", "listeners.tcp.1=5673 management.tcp.port=80"},
		{tls, "", "listeners.ssl.1=5671 ssl_options.keyfile=k ssl_options.verify=verify_none management.ssl.port=15671 " +
			"management.ssl.certfile=c management.ssl.fail_if_no_peer_cert=true management.tcp=none"},
		{tls + ";MANAGEMENT_SSL_VERIFY=verify_none", "listeners.ssl.1 = 5671", "management.ssl.fail_if_no_peer_cert=false"},
		{"ENABLE_LDAP=yes;LDAP_SERVERS=a,b;LDAP_TLS=yes", "auth_ldap.queries.vhost_access = {constant, true}",
			"auth_backends.1.authn=ldap auth_ldap.servers.2=b auth_ldap.use_ssl=true"},
	} {
		_, lines, err := configuration(t, c.variables, c.file)
		if err != nil {
			t.Errorf("%s: %v", c.variables, err)
			continue
		}
		for want := range strings.FieldsSeq(c.want) {
			if line, absent := strings.CutPrefix(want, "-"); slices.Contains(lines, line) == absent {
				t.Errorf("%s with %q: want %s", c.variables, c.file, want)
			}
		}
	}
}

func TestPasswordsAreTakenAsTheyAre(t *testing.T) {
	const password = `a'$(b) # "c"`
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte("\ufeff"+password+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, variables := range []string{"PASSWORD=" + password, "PASSWORD=other;PASSWORD_FILE=" + file} {
		if c, _, err := configuration(t, variables, ""); err != nil || string(c.DefaultPassword) != password {
			t.Errorf("%s: %v", variables, err)
		}
	}
}

func TestFaultsNameTheirVariable(t *testing.T) {
	for _, variable := range []string{
		"PASSWORD_FILE=/dev/null", "USERNAME_FILE=" + t.TempDir() + "/none", "NODE_TYPE=disc", "LOAD_DEFINITIONS=maybe",
		"MANAGEMENT_ALLOW_WEB_ACCESS=all", "VM_MEMORY_HIGH_WATERMARK=half", "MANAGER_BIND_IP=here",
	} {
		name, _, _ := strings.Cut(variable, "=")
		if _, _, err := configuration(t, variable, ""); err == nil || !strings.Contains(err.Error(), prefix+name) {
			t.Errorf("%s: %v", variable, err)
		}
	}
}

func TestVariablesWithoutEffectAreReported(t *testing.T) {
	for variables, want := range map[string]string{
		"USERNAME=a;PASSWORD=p;NODE_TYPE=queue-disc;CLUSTER_NODE_NAME=r@a": "",
		"USE_LONGNAME=true": "", "USE_LONGNAME=true;ERLANG_COOKIE=a-shared-cookie": "", "USE_LONGNAME=true;PASSWORD=p": "USE_LONGNAME",
		"FORCE_BOOT=yes": "FORCE_BOOT", "NODE_TYPE=queue-ram": "NODE_TYPE", "CLUSTER_NODE_NAME=r@a": "CLUSTER_NODE_NAME",
		"USERNAME=a;DEFAULT_USER=b": "USERNAME", "NODE_NAME=a;NODENAME=b": "NODE_NAME", "LDAP_SERVER=a": "LDAP_SERVER", "SSL_DEPTH=2": "SSL_DEPTH",
	} {
		e, err := container(t.TempDir(), variables)
		ignored := e.Ignored()
		if err != nil || len(ignored) != min(len(want), 1) || (want != "" && ignored[prefix+want] == "") {
			t.Errorf("%s: %v, %v", variables, ignored, err)
		}
	}
}

func TestFilesAndNamesStandInForThoseOfRabbitMQ(t *testing.T) {
	root := t.TempDir()
	mounted, copied := "bitnami/rabbitmq/conf/", "opt/bitnami/rabbitmq/etc/rabbitmq/"
	for _, name := range []string{mounted + "rabbitmq.conf", copied + "rabbitmq.conf", copied + "custom.conf", "docker-entrypoint-initdb.d/a.sh"} {
		file := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	e, err := container(root, "NODE_NAME=r@a;PLUGINS=rabbitmq_mqtt")
	got := []string{e.Getenv("RABBITMQ_CONFIG_FILE"), e.CustomFile(), e.Getenv("RABBITMQ_NODENAME"), e.Getenv("RABBITMQ_ENABLED_PLUGINS")}
	want := []string{filepath.Join(root, mounted, "rabbitmq.conf"), filepath.Join(root, copied, "custom.conf"), "r@a", "rabbitmq_prometheus,rabbitmq_mqtt"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if texts := e.UnsupportedWarnings(false); len(texts) != 1 || !strings.Contains(texts[0], "a.sh is not run") {
		t.Errorf("the omissions are %q", texts)
	}
}

func TestDefaultPasswordStaysOnTheHostUnlessItIsAllowed(t *testing.T) {
	for _, c := range []struct{ variables, file, local, warning string }{
		{"USERNAME=a", "", defaultPassword, "the user a gets the default password"},
		{"USERNAME=a", "default_pass = p", defaultPassword, ""},
		{"PASSWORD=set too late", "", defaultPassword, ""},
		{"NODE_TYPE=queue-disc;CLUSTER_NODE_NAME=r@a", "", defaultPassword, ""},
		{"PASSWORD=p", "load_definitions = /d.json", defaultPassword, "RABBITMQ_PASSWORD has no effect"},
		{"PASSWORD=p;LOAD_DEFINITIONS=yes", "", defaultPassword, ""},
		{"MANAGEMENT_ALLOW_WEB_ACCESS=true", "", "", ""},
		{"PASSWORD=" + defaultPassword, "", "", ""},
		{"VHOST=v", "", "", ""},
	} {
		e, ofFiles := container(t.TempDir(), c.variables)
		read, _, err := configuration(t, c.variables, c.file)
		if err := errors.Join(ofFiles, err); err != nil {
			t.Fatal(err)
		}
		local, warning := e.LoopbackPassword(), e.PasswordWarning(read)
		if local != c.local || (warning == "") != (c.warning == "") || !strings.Contains(warning, c.warning) {
			t.Errorf("%s with %q: %q is local, and the warning is %q", c.variables, c.file, local, warning)
		}
	}
}

func TestDirectoryThatCannotBeSearchedIsNotPassedOver(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "bitnami/rabbitmq/conf")
	// A file in its place cannot be searched by root either.
	if err := errors.Join(os.MkdirAll(filepath.Dir(dir), 0o700), os.WriteFile(dir, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	e, err := container(root, "")
	if got := e.Getenv("RABBITMQ_CONFIG_FILE"); err != nil || got != filepath.Join(dir, "rabbitmq.conf") {
		t.Errorf("the configuration is %q, %v", got, err)
	}
}

func TestFaultDoesNotQuoteAFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "definitions.json")
	if err := os.WriteFile(file, []byte(`{"users":[{"name":"a","password":"hidden"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := configuration(t, "LOAD_DEFINITIONS_FILE="+file, ""); err == nil || strings.Contains(err.Error(), "hidden") {
		t.Errorf("the error is %v", err)
	}
}
