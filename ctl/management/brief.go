package management

import (
	"reflect"
	"strings"
)

// With these query parameters of RabbitMQ, a client asks for a brief response, which omits the statistics and is cheap to compute.
const (
	withoutStatistics = "disable_stats"
	withQueueTotals   = "enable_queue_totals"
)

const queueLengths = "messages,messages_ready,messages_unacknowledged"

// briefColumns returns the fields of an endpoint's brief response, or "" if the endpoint has no statistics to omit. totals adds the lengths
// of queues.
func briefColumns(path string, totals bool) string {
	switch path {
	case "queues", "queues/detailed", "queues/{vhost}", "queues/{vhost}/{name}":
		columns := "name,vhost,type,durable,auto_delete,exclusive,arguments,node,state," + strings.Join(optionalQueueFields, ",")
		if totals {
			columns += "," + queueLengths
		}
		return columns
	case "exchanges", "exchanges/{vhost}", "exchanges/{vhost}/{name}":
		return "name,vhost,type,durable,auto_delete,internal,arguments,policy,user_who_performed_action"
	case "vhosts", "vhosts/{name}":
		return "name,description,tags,metadata,default_queue_type,tracing,cluster_state"
	case "nodes", "nodes/{node}":
		return "name,type,running,being_drained"
	case "connections", "connections/{name}", "connections/username/{user}", "vhosts/{vhost}/connections":
		return "name,vhost,user,node"
	case "channels", "channels/{name}", "connections/{name}/channels", "vhosts/{vhost}/channels":
		return "name,number,vhost,user,node,connection_details"
	case "consumers", "consumers/{vhost}":
		return "consumer_tag,queue,channel_details,arguments,ack_required,exclusive,prefetch_count,active,activity_status"
	case "overview":
		return "management_version,rates_mode,sample_retention_policies,exchange_types,product_version,product_name,rabbitmq_version," +
			"cluster_name,erlang_version,erlang_full_version,release_series_support_status,disable_stats,enable_queue_totals,node," +
			"object_totals.queues,object_totals.exchanges,object_totals.connections,warren_version,warren_doubt"
	}
	return ""
}

// optionalQueueFields lists the fields of a queue that a brief response omits when they are empty.
var optionalQueueFields = []string{"policy", "operator_policy", "slave_nodes", "synchronised_slave_nodes", "leader", "members", "online"}

// queryIsTrue reports whether a query parameter is "true". As in RabbitMQ, any other value is false.
func (r *request) queryIsTrue(parameter string) bool { return r.URL.Query().Get(parameter) == "true" }

// applyBriefColumns rewrites a request with disable_stats into one with ?columns=, so that the statistics are not computed. A request that names its
// own columns is left alone.
func (r *request) applyBriefColumns(path string) {
	query := r.URL.Query()
	if !r.queryIsTrue(withoutStatistics) || query.Get("columns") != "" {
		return
	}
	columns := briefColumns(path, r.queryIsTrue(withQueueTotals))
	if columns == "" {
		return
	}
	query.Set("columns", columns)
	for _, class := range sampleClasses { // these parameters would ask for samples of the statistics
		query.Del(class + "_age")
		query.Del(class + "_incr")
	}
	r.URL = new(*r.URL)
	r.URL.RawQuery, r.brief = query.Encode(), true
}

// dropUnset removes the empty fields among optionalQueueFields from a response that has been reduced to its columns.
func dropUnset(answer any) {
	switch a := answer.(type) {
	case page:
		dropUnset(a.Items)
	case []map[string]any:
		for _, row := range a {
			dropUnset(row)
		}
	case map[string]any:
		for _, name := range optionalQueueFields {
			if a[name] == nil || reflect.ValueOf(a[name]).IsZero() {
				delete(a, name)
			}
		}
	}
}
