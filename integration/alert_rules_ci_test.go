//go:build ci

package integration

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// scraped is the series of one node, by name, in promtool's notation for values. Empty values leave a series out.
type scraped map[string]string

const (
	never, always = "0x54", "1x54"
	// A test has a sample every half hour, and is judged after 27 hours.
	lastHour = "0x52 1x2"
)

func healthyNode(leads bool) scraped {
	s := scraped{
		"up": always, "rabbitmq_identity_info": always, "warren_metadata_leader": never, "warren_bridge_running": always,
		"warren_cluster_nodes": "2x54", "warren_cluster_nodes_configured": "2x54", "warren_queues_mirrored": "5x54",
		"warren_backup_last_success_timestamp_seconds": "1+1800x54", "warren_certificate_expiry_timestamp_seconds": "9000000x54",
		"rabbitmq_process_open_fds": "70x54", "rabbitmq_process_max_tcp_sockets": "100x54", "rabbitmq_erlang_uptime_seconds": "0+1800x54",
	}
	for name := range strings.FieldsSeq(`paused metadata_stale maintenance queues_down messages_lost_total lossy_promotions_total queues_at_risk
		queues_on_one_disk queues_not_confirming queues_short_of_copies syncs_running mirror_window_ratio adoption_failing
		adoption_refusing_clients refusing_clients last_loss_timestamp_seconds`) {
		s["warren_"+name] = never
	}
	s["rabbitmq_alarms_memory_used_watermark"], s["rabbitmq_alarms_free_disk_space_watermark"] = never, never
	if leads {
		s["warren_metadata_leader"] = always
	}
	return s
}

func (s scraped) with(changes scraped) scraped {
	s = maps.Clone(s)
	maps.Copy(s, changes)
	return s
}

// ended ends all series an hour before the test is judged, as with a pod that is deleted.
func (s scraped) ended() scraped {
	gone := scraped{}
	for name, values := range s {
		gone[name] = strings.Replace(values, "x54", "x51 stale", 1)
	}
	return gone
}

func (s scraped) text(cluster string, node int) (text string) {
	for name, values := range s {
		labels := fmt.Sprintf(`job="mq", namespace=%q, instance="node-%d:15692"`, cluster, node)
		if name == "rabbitmq_identity_info" {
			labels += fmt.Sprintf(`, rabbitmq_cluster=%q, rabbitmq_cluster_permanent_id="id-%[1]s", rabbitmq_node="n%d"`, cluster, node)
		}
		if strings.HasPrefix(name, "warren_vhost_") {
			labels += `, vhost="search"`
		}
		if values != "" {
			text += fmt.Sprintf("      - {series: '%s{%s}', values: '%s'}\n", name, labels, values)
		}
	}
	return text
}

// troubles are the nodes of a cluster, by the alerts that they raise.
func troubles() map[string][]scraped {
	first, second := healthyNode(true), healthyNode(false)
	one := func(name, values string) []scraped { return []scraped{first.with(scraped{name: values}), second} }
	all := func(changes scraped) []scraped { return []scraped{first.with(changes), second.with(changes)} }
	three := scraped{"warren_cluster_nodes_configured": "3x54"}
	const backup = "warren_backup_last_success_timestamp_seconds"
	return map[string][]scraped{
		"":                                {first, second},
		"NodeDown NodeMissing":            {first, second.ended().with(scraped{"up": "1x51 0x3"})},
		"NodeDown NodeMissing unborn":     append(all(three), scraped{"up": never}),
		"NodeMissing":                     all(three),
		"ClusterGone":                     {first.ended(), second.ended()},
		"NoMajority":                      one("warren_metadata_leader", "1x52 0x2"),
		"NodePaused":                      one("warren_metadata_stale", lastHour),
		"LongMaintenance":                 one("warren_maintenance", always),
		"QueueDown":                       one("warren_queues_down", lastHour),
		"MessagesLost":                    one("warren_lossy_promotions_total", "0+1x54"),
		"MessagesLost found at a start":   all(scraped{"warren_messages_lost_total": always, "rabbitmq_erlang_uptime_seconds": "60x54"}),
		"MessagesLost before a restart":   one("warren_last_loss_timestamp_seconds", "0x53 97000"),
		"a loss of yesterday":             one("warren_last_loss_timestamp_seconds", always),
		"QueuesAtRisk":                    one("warren_queues_at_risk", lastHour),
		"ConfirmsOnOneDisk":               one("warren_queues_on_one_disk", lastHour),
		"QueuesNotConfirming":             one("warren_queues_not_confirming", lastHour),
		"TooFewCopies":                    one("warren_queues_short_of_copies", always),
		"copies are being filled":         {first.with(scraped{"warren_queues_short_of_copies": always}), second.with(scraped{"warren_syncs_running": always})},
		"a short maintenance":             one("warren_maintenance", lastHour),
		"SlowMirror":                      one("warren_mirror_window_ratio", lastHour),
		"MastersLopsided":                 append(one("warren_queues_mirrored", "99x54"), second),
		"BridgeDown":                      one("warren_bridge_running", never),
		"AdoptionFailing":                 one("warren_adoption_failing", lastHour),
		"AdoptionRefusesClients":          one("warren_adoption_refusing_clients", lastHour),
		"RefusesClients":                  one("warren_refusing_clients", lastHour),
		"MemoryAlarm":                     one("rabbitmq_alarms_memory_used_watermark", lastHour),
		"DiskAlarm":                       one("rabbitmq_alarms_free_disk_space_watermark", lastHour),
		"BackupOld":                       all(scraped{backup: always}),
		"NoBackup":                        all(scraped{backup: never}),
		"NoBackup without a series":       all(scraped{backup: ""}),
		"CertificateExpires":              one("warren_certificate_expiry_timestamp_seconds", "999000x54"),
		"CertificateExpires by its share": one("warren_certificate_renewal_timestamp_seconds", always),
		"a fresh certificate for a week": all(scraped{
			"warren_certificate_expiry_timestamp_seconds": "700000x54", "warren_certificate_renewal_timestamp_seconds": "580000x54",
		}),
		"StandbyBehind":    all(scraped{"warren_standby_age_seconds": "0+1800x54"}),
		"StandbyUnfit":     all(scraped{"warren_standby_unfit": always}),
		"Sealed":           all(scraped{"warren_sealed": always}),
		"BacklogOld":       one("warren_queue_backlog_age_seconds", "1000x54"),
		"a young backlog":  one("warren_queue_backlog_age_seconds", "100x54"),
		"ConsumerStuck":    one("warren_queue_consumers_stuck", lastHour),
		"VHostQuota":       all(scraped{"warren_vhost_quota_bytes": "100x54", "warren_vhost_quota_used_bytes": "90x54"}),
		"half a quota":     all(scraped{"warren_vhost_quota_bytes": "100x54", "warren_vhost_quota_used_bytes": "50x54"}),
		"DiskFilling":      one("warren_disk_alarm_forecast_seconds", "600x54"),
		"LoginServiceDown": one("warren_login_services_down", lastHour),
		"FileDescriptors":  one("rabbitmq_process_open_fds", "90x54"),
		"a RabbitMQ":       {{"up": always, "rabbitmq_identity_info": always, "rabbitmq_alarms_memory_used_watermark": always}},
		"NoMetrics":        nil,

		"ConsumersFailing":     one("warren_queue_rejecting_since_timestamp_seconds", "_x52 90000x2"),
		"DeadLettersDropped":   one("warren_queue_dead_letters_dropping", "_x54 1385"),
		"MessagesInDoubt":      one("warren_queue_messages_in_doubt", lastHour),
		"a doubt that is over": one("warren_queue_messages_in_doubt", "1x52 0x2"),
	}
}

// slowTroubles are like troubles, for alerts on rates. They have a sample every minute, and are judged after 54.
func slowTroubles() map[string][]scraped {
	// times has a hundred events a minute, which take so many milliseconds in the first half and in the second.
	times := func(name string, before, after float64) scraped {
		return scraped{
			"warren_" + name + "_seconds_count": "0+100x54",
			"warren_" + name + "_seconds_sum":   fmt.Sprintf("0+%gx26 %g+%gx27", before/10, 27*before/10, after/10),
		}
	}
	const written, throttled = "warren_disk_commit_bytes_total", "warren_cpu_throttled_seconds_total"
	one := func(changes scraped) []scraped {
		return []scraped{healthyNode(true).with(scraped{written: "0+400000x54", throttled: never}).with(changes), healthyNode(false)}
	}
	return map[string][]scraped{
		"DiskSlow":                   one(times("disk_commit", 2, 38)),
		"a cheap volume":             one(times("disk_commit", 16, 16)),
		"a cheap volume under load":  one(times("disk_commit", 16, 33).with(scraped{written: "0+16000000x54"})),
		"a disk that was cured":      one(times("disk_commit", 120, 2)),
		"a volume in a flood":        one(times("disk_commit", 2, 66).with(scraped{written: "0+800000000x54"})),
		"LinkSlow":                   one(times("link_round_trip", 1, 40)),
		"LinkSlow from the start":    one(times("link_round_trip", 1500, 1500)),
		"a node overseas":            one(times("link_round_trip", 300, 300)),
		"a distant node":             one(times("link_round_trip", 60, 70)),
		"ConfirmsSlow":               one(times("confirm", 5, 900)),
		"confirms over a distance":   one(times("confirm", 150, 150)),
		"MetadataSlow":               one(times("metadata_commit", 5, 1500)),
		"ProcessorThrottled":         one(times("disk_commit", 2, 40).with(scraped{throttled: "0+40x54"})),
		"a limit that is seldom met": one(scraped{throttled: "0+2x54"}),
		"ClockWrong ahead":           one(scraped{"warren_clock_offset_seconds": "7200x54"}),
		"ClockWrong behind":          one(scraped{"warren_clock_offset_seconds": "-3x54"}),
		"a clock under NTP":          one(scraped{"warren_clock_offset_seconds": "0.3x54"}),
		"FrequentElections":          one(scraped{"warren_metadata_elections_total": "0+1x54"}),
		"a rolling restart":          one(scraped{"warren_metadata_elections_total": "2x44 3 4 5x7"}),
	}
}

// Each alert fires for its own cause and for no other, while a healthy cluster whose nodes have the same names is scraped too.
func TestAlertRules(t *testing.T) {
	t.Parallel()
	path, err := filepath.Abs("../packaging/prometheus/warren.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	rules, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var alerts []string
	for _, m := range regexp.MustCompile(`alert: Warren(\w+)`).FindAllSubmatch(rules, -1) {
		alerts = append(alerts, string(m[1]))
	}
	fired := slices.Concat(tryRules(t, path, alerts, 30, troubles()), tryRules(t, path, alerts, 1, slowTroubles()))
	untested := slices.DeleteFunc(slices.Clone(alerts), func(a string) bool { return slices.Contains(fired, a) })
	if links := strings.Count(string(rules), "runbook_url: docs/"); len(untested) > 0 || links != len(alerts) {
		t.Errorf("%v never fire in this test, and %d of %d alerts link to their cure", untested, links, len(alerts))
	}
}

// tryRules has promtool judge clusters whose samples are so many minutes apart.
func tryRules(t *testing.T, path string, alerts []string, minutes int, clusters map[string][]scraped) (fired []string) {
	tests := fmt.Sprintf("rule_files: [%q]\nevaluation_interval: %dm\ntests:\n", path, minutes)
	atEnd := fmt.Sprintf("      - {eval_time: %dm, ", 54*minutes)
	for name, nodes := range clusters {
		tests += fmt.Sprintf("  - name: %q\n    interval: %dm\n    input_series:\n", name, minutes)
		for i, n := range nodes {
			tests += n.text("production", i)
		}
		if nodes != nil {
			tests += healthyNode(true).text("staging", 0) + healthyNode(false).text("staging", 1)
		}
		var firing []string
		for _, alert := range strings.Fields(name) {
			if slices.Contains(alerts, alert) {
				firing = append(firing, fmt.Sprintf(`{labels: '{alertname="Warren%s"}', value: 1}`, alert))
				fired = append(fired, alert)
			}
		}
		tests += "    promql_expr_test:\n" +
			atEnd + `expr: 'group by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [` + strings.Join(firing, ", ") + "]}\n" +
			atEnd + `expr: 'ALERTS{namespace="staging"} or ALERTS{rabbitmq_cluster="staging"}', exp_samples: []}` + "\n"
	}
	file := filepath.Join(t.TempDir(), "tests.yml")
	if err := os.WriteFile(file, []byte(tests), 0o600); err != nil {
		t.Fatal(err)
	}
	if said, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, said)
	}
	return fired
}
