package integration

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestKeyFilesAreForAdministrators(t *testing.T) {
	t.Parallel()
	const uri = "amqps://app:secret@localhost:1/?verify=verify_none"
	shovel := `{"src-uri":"amqp://","src-queue":"a","dest-uri":%q`
	for who, guarded := range map[string]bool{"administrator": true, "policymaker": false} {
		c := cluster.StartConfigured(t, 1, map[bool]string{false: "warren.key_files = policymaker\n"}[guarded])
		for _, tag := range []string{"administrator", "policymaker"} {
			c.Ctl(1, "set_user_tags", "guest", tag)
			for path, value := range map[string]string{
				"shovel/%2F/s": shovel + "}", "shovel/%2F/t": shovel + `,"dest-protocol":"amqp10","dest-address":"b"}`,
				"federation-upstream/%2F/u": `{"uri":["amqp://",%q]}`,
			} {
				for _, files := range []string{"", "&certfile=both.pem", "&certfile=a.pem&keyfile=a.key"} {
					status, text := harness.HTTPAPI(t, c, 1, http.MethodPut, "parameters/"+path+tag, `{"value":`+fmt.Sprintf(value, uri+files)+`}`)
					refused := guarded && tag == "policymaker" && files != ""
					if refused != (status >= 300) || refused != strings.Contains(text, "warren.key_files") {
						t.Errorf("key files of %s, %s sets %s with %q: %d %s", who, tag, path, files, status, text)
					}
				}
			}
			if noted := strings.Contains(c.Tool("rabbitmq-diagnostics", 1, "doctor").Stdout, "key_files"); noted != (!guarded && tag == who) {
				t.Errorf("key files of %s, with a %s: the doctor has a note: %v", who, tag, noted)
			}
		}
	}
}

func TestLoopbackUsersAreForAdministrators(t *testing.T) {
	t.Parallel()
	c := cluster.StartConfigured(t, 1, "")
	for path, value := range map[string]string{
		"shovel/%2F/s":              `{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://localhost:1","dest-queue":%q}`,
		"federation-upstream/%2F/u": `{"uri":["amqp://","amqp://localhost:1"],"queue":%q}`,
	} {
		for _, step := range []struct {
			tag, queue string
			refused    bool
		}{{"policymaker", "b", true}, {"administrator", "b", false}, {"policymaker", "b", false}, {"policymaker", "c", true}} {
			c.Ctl(1, "set_user_tags", "guest", step.tag)
			status, text := harness.HTTPAPI(t, c, 1, http.MethodPut, "parameters/"+path, `{"value":`+fmt.Sprintf(value, step.queue)+`}`)
			if step.refused != (status >= 300) || step.refused != strings.Contains(text, "loopback_users.guest = false") {
				t.Errorf("%s, %+v: %d %s", path, step, status, text)
			}
		}
	}
}
