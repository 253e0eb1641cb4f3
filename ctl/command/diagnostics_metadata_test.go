package command

import "testing"

func TestMetadataChecks(t *testing.T) {
	const passed = "Metadata store on node rmq1@localhost has completed its initialization\n"
	s := newSession(t)
	check := func(suffix string) result {
		return s.run("rabbitmq-diagnostics", "-q", "check_if_metadata_store_is_initialized"+suffix)
	}
	check("_with_data").want(t, exitOK, passed, "")
	s.node.vhosts = nil
	check("").want(t, exitOK, passed, "")
	check("_with_data").want(t, exitUnavailable, "", "no virtual host")
	s.node.cluster.Knowledge.Age = -1
	check("").want(t, exitUnavailable, "", "has not reached a majority")
}
