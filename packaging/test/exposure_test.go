package test

import (
	"maps"
	"regexp"
	"strings"
	"testing"
)

// renderedObjects returns the objects of the chart by kind and name, as in "Service/warren".
func renderedObjects(t *testing.T, settings string) map[string]string {
	t.Helper()
	header := regexp.MustCompile(`(?m)^kind: (\w+)\nmetadata:\n  name: (\S+)`)
	objects := map[string]string{}
	for text := range strings.SplitSeq(do(t, "helm", "template", "warren", "../helm/warren", "--set", settings), "\n---\n") {
		if found := header.FindStringSubmatch(text); found != nil {
			objects[found[1]+"/"+found[2]] = text
		}
	}
	return objects
}

// Each HTTP port is on exactly one service, so that a ServiceMonitor scrapes a pod once.
func TestChartKeepsPlainPortsInside(t *testing.T) {
	const clients, internal = "Service/warren", "Service/warren-internal"
	const tlsOnly = "tls.secret=t,tls.only=true,service.type=LoadBalancer"
	for settings, want := range map[string]map[string]string{
		"replicas=3":                         {"15672": clients, "15692": clients},
		"service.type=NodePort":              {"15672": clients, "15692": internal},
		tlsOnly:                              {"15672": internal, "15692": internal},
		tlsOnly + ",service.exposeHTTP=true": {"15672": clients, "15692": clients},
	} {
		objects, got := renderedObjects(t, settings), map[string]string{}
		for name, text := range objects {
			for port := range want {
				if strings.Contains(text, " port: "+port+"\n") {
					got[port] += name
				}
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("with %s, the ports are on %v, want %v", settings, got, want)
		}
		if text, exists := objects[internal]; exists && !strings.Contains(text, "type: ClusterIP") {
			t.Errorf("with %s, the internal service is\n%s", settings, text)
		}
	}
}

func TestChartKeepsItsConfigurationSecret(t *testing.T) {
	objects := renderedObjects(t, "config=auth_ldap.dn_lookup_bind.password = hidden")
	for name, text := range objects {
		if has := strings.Contains(text, "password = hidden"); has != (name == "Secret/warren-config") {
			t.Errorf("%s has the password: %t", name, has)
		}
	}
	if objects["Secret/warren-config"] == "" {
		t.Error("there is no Secret with the configuration")
	}
}

func TestChartConfinesGuest(t *testing.T) {
	for settings, want := range map[string]bool{
		"replicas=3": true,
		"auth.username=guest,auth.password=guest":      true,
		"auth.username=guest,auth.existingSecret=mine": true,
		"auth.username=guest,auth.password=its own":    false,
	} {
		if got := strings.Contains(renderedObjects(t, settings)["Secret/warren-config"], "loopback_users.guest = true"); got != want {
			t.Errorf("with %s, guest is confined to loopback: %t", settings, got)
		}
	}
}
