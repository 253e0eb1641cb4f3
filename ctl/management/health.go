package management

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/monitor/health"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
)

// This file has the handlers of the health checks, which respond with 200, or with 503 and the reason. A refusal is one reason why the node
// turns new clients away.

func healthy() (any, error) { return map[string]string{"status": "ok"}, nil }

// unhealthy returns a failed check. Unlike other errors, its body has "status":"failed" in place of the key "error".
func unhealthy(reason string, more map[string]any) (any, error) {
	return nil, &fault{status: http.StatusServiceUnavailable, kind: failedCheck, reason: reason, more: more}
}

const failedCheck = "failed"

type alarm struct {
	Node     string `json:"node"`
	Resource string `json:"resource"`
}

// alarms returns the alarms of one node, or of all nodes if node is "".
func (r *request) alarms(node string) ([]alarm, admin.ClusterVisibility, error) {
	raised, knowledge, err := health.Alarms(r.Context(), r.node(), node)
	var all []alarm
	for _, a := range raised {
		all = append(all, alarm{Node: a.Node, Resource: a.Resource})
	}
	return all, knowledge, err
}

// checkAlarms fails if any node has an alarm, or if this node's view of the cluster is too incomplete to rule that out.
func (r *request) checkAlarms() (any, error) {
	all, knowledge, err := r.alarms("")
	if doubt := knowledge.Warning(); err == nil && len(all) == 0 && doubt != "" {
		return unhealthy("Whether the cluster has alarms is unknown. "+doubt, nil)
	}
	if err != nil || len(all) == 0 {
		return healthyUnless(err)
	}
	return unhealthy("There are alarms in effect in the cluster", map[string]any{"alarms": all})
}

func (r *request) checkLocalAlarms() (any, error) {
	all, _, err := r.alarms(r.api.node.Name())
	if err != nil || len(all) == 0 {
		return healthyUnless(err)
	}
	return unhealthy("There are alarms in effect on the node", map[string]any{"alarms": all})
}

// healthyUnless returns err if it is not nil, and otherwise the answer of a check that has passed.
func healthyUnless(err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return healthy()
}

// checkNode is RabbitMQ's old health check, which passes if a node is running and has no alarm.
func (r *request) checkNode() (any, error) {
	name := r.path["node"]
	if name == "" {
		name = r.api.node.Name()
	}
	cluster, err := admin.ClusterStatus.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(cluster.Nodes, func(n info.Node) bool { return n.Name == name })
	if i < 0 {
		return nil, notFound()
	}
	if !cluster.Nodes[i].Running() {
		return unhealthy("node "+name+" is "+cluster.Nodes[i].Status, nil)
	}
	if cluster.Knowledge.Stale {
		return unhealthy(cluster.Knowledge.Warning(), nil)
	}
	all, knowledge, err := r.alarms(name)
	if knowledge.IsUnreachable(name) {
		return unhealthy(knowledge.Warning(), nil)
	}
	// Ignore the alarm for file descriptors. Orchestrators restart a node that fails this check, and having many clients is no reason for a
	// restart.
	all = slices.DeleteFunc(all, func(a alarm) bool { return a.Resource == info.ResourceDescriptors })
	if err != nil || len(all) == 0 {
		return healthyUnless(err)
	}
	return unhealthy("resource alarm in effect: "+all[0].Resource, nil)
}

func (r *request) checkVHosts() (any, error) {
	s, err := admin.Status.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	trouble, err := health.VHostProblem(r.Context(), r.node(), s)
	if err != nil || trouble == "" {
		return healthyUnless(err)
	}
	return unhealthy("Some virtual hosts are down", map[string]any{"cause": trouble})
}

// checkMetadata fails until the node has reached a majority once since its start. Until then, the age of its knowledge is negative.
func (r *request) checkMetadata() (any, error) {
	cluster, err := admin.ClusterStatus.Ask(r.Context(), r.node(), admin.None{})
	if err != nil || cluster.Knowledge.Age >= 0 {
		return healthyUnless(err)
	}
	return unhealthy("the node has not reached a majority since it started", map[string]any{})
}

func (r *request) checkMetadataHasData() (any, error) {
	found := false
	err := admin.ListVHosts.Each(r.Context(), r.node(), admin.ObjectName{}, func(info.VHost) error { found = true; return nil })
	if err != nil {
		return nil, err
	} else if !found {
		return unhealthy("the metadata have no virtual host", map[string]any{})
	}
	return r.checkMetadata()
}

// checkCritical fails if stopping this node would leave a mirrored queue without a synchronised copy.
func (r *request) checkCritical() (any, error) {
	return r.checkStop(admin.CriticalQueues, "There are classic mirrored queues without online synchronised mirrors")
}

// checkStop fails if this node cannot be stopped safely. reason is RabbitMQ's message for the case that queues need the node.
func (r *request) checkStop(request admin.Query[admin.None, admin.CriticalReport], reason string) (any, error) {
	verdict, err := health.CheckStop(r.Context(), r.node(), request)
	if err == nil && verdict.IsSafe() && len(verdict.Unchecked) > 0 {
		return map[string]any{"status": "ok", "unchecked": verdict.Unchecked}, nil
	}
	if err != nil || verdict.IsSafe() {
		return healthyUnless(err)
	}
	if len(verdict.Cluster) > 0 {
		reason = "If this node is stopped now, " + strings.Join(verdict.Cluster, ", and ")
	}
	if !r.principal.Has(rights.Monitoring) { // anybody may see the verdict, but queue names only of visible virtual hosts
		if err := r.loadVisibleVHosts(); err != nil {
			return nil, err
		}
		visible := r.vhosts()
		verdict.CriticalQueues = slices.DeleteFunc(verdict.CriticalQueues, func(q health.CriticalQueue) bool {
			return !slices.Contains(visible, q.VirtualHost)
		})
	}
	return unhealthy(reason, map[string]any{"queues": verdict.CriticalQueues})
}

func (r *request) checkPort() (any, error) {
	port, err := strconv.ParseUint(r.path["port"], 10, 16)
	if err != nil {
		return nil, badRequest("Invalid port")
	}
	s, err := admin.Status.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	ports := []uint16{}
	for _, l := range s.Listeners {
		ports = append(ports, l.Port)
	}
	if health.ListensOn(s.Listeners, port) {
		return map[string]any{"status": "ok", "port": port}, nil
	}
	return unhealthy("No active listener", map[string]any{"missing": port, "ports": ports})
}

func (r *request) checkProtocol() (any, error) {
	s, err := admin.Status.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	listens, protocols := health.ListensFor(s.Listeners, r.path["protocol"])
	if listens {
		return map[string]any{"status": "ok", "protocol": r.path["protocol"]}, nil
	}
	return unhealthy("No active listener", map[string]any{"missing": r.path["protocol"], "protocols": protocols})
}

// checkCertificates fails if a certificate of this node expires within the period in the path.
func (r *request) checkCertificates() (any, error) {
	within, err := strconv.Atoi(r.path["within"])
	if err != nil || within < 1 || within > health.MaxPeriod {
		return nil, badRequest("Invalid expiration period")
	}
	until, ok := health.Deadline(time.Now(), within, r.path["unit"])
	if !ok {
		return nil, badRequest("Time unit not recognised. Supported units: days, weeks, months, years.")
	}
	p, err := admin.Process.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	expired := []map[string]any{}
	for _, c := range health.ExpiringCertificates(p.Certificates, until) {
		expired = append(expired, map[string]any{
			"protocol": c.Protocol, "port": c.Port, "node": r.api.node.Name(), "certfile": c.File, "certfile_expires_on": c.NotAfter.UTC().Format(time.RFC3339),
		})
	}
	if len(expired) == 0 {
		return healthy()
	}
	return unhealthy("Certificates expiring", map[string]any{"expired": expired})
}

// checkInService answers load balancers, which have no credentials.
func (r *request) checkInService() (any, error) {
	s, err := admin.InService.Ask(r.Context(), r.node(), admin.None{})
	switch {
	case err != nil || len(s.Refusals) == 0:
		return healthyUnless(err)
	case s.InService:
		return map[string]string{"status": "ok", "warning": health.SharedRefusalWarning(s)}, nil
	}
	return unhealthy("the node does not serve clients: "+s.Refusals[0].Text, nil)
}

// checkConnections fails if the node has reached connection_max, or refuses connections because of another limit, such as file descriptors.
func (r *request) checkConnections() (any, error) {
	s, err := admin.Status.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	refusals, err := admin.Refusals.All(r.Context(), r.node(), admin.None{})
	limit := uint64(r.api.cfg.ConnectionMax)
	for _, refusal := range refusals {
		// If the node has reached connection_max itself, the answer at the end of this function reports that, and names the limit.
		if refusal.Kind == admin.RefusalDescriptors || refusal.Kind == admin.RefusalConnections && s.Connections < limit {
			return unhealthy("the node takes no more connections: "+refusal.Text, map[string]any{"connections": s.Connections})
		}
	}
	if err != nil || limit == 0 || s.Connections < limit {
		return healthyUnless(err)
	}
	return unhealthy("the node has as many connections as connection_max allows", map[string]any{"connections": s.Connections, "limit": limit})
}

// checkClusterSize answers the startup probe of RabbitMQ's cluster operator: whether all configured nodes have joined.
func (r *request) checkClusterSize() (any, error) {
	cluster, err := admin.ClusterStatus.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	online := 0
	for _, n := range cluster.Nodes {
		if n.Running() {
			online++
		}
	}
	target := max(r.api.cfg.ClusterSize, 1)
	if health.ReachedSize(cluster, target) {
		return healthy()
	}
	return unhealthy("the cluster has not reached its size yet, or has no majority",
		map[string]any{"members": len(cluster.Nodes), "online": online, "target": target})
}

// checkAliveness publishes a message to a test queue and fetches it. During an alarm a publish would block, so the check only fetches. It
// must still pass, because liveness probes would otherwise restart a node whose consumers are working off the backlog.
func (r *request) checkAliveness() (any, error) {
	const queue = "aliveness-test"
	refusals, err := admin.Refusals.All(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	for _, refusal := range refusals { // the test's own connection uses no socket, so it would miss some of these refusals
		if refusal.IsFault() && refusal.VHost == "" {
			return unhealthy("the node turns clients away: "+refusal.Text, nil)
		}
	}
	cluster, err := admin.ClusterStatus.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	err = r.withChannel(func(ch *amqpclient.Channel) error {
		if _, err := ch.QueueDeclare(door.QueueDeclare{Name: queue}); err != nil {
			return err
		}
		blocked := len(cluster.Alarms) > 0
		if !blocked {
			if err := ch.Publish(amqpclient.Content{RoutingKey: queue, Body: []byte("test_message")}, false); err != nil {
				return err
			}
		}
		d, ok, err := ch.Get(queue)
		if ok {
			err = ch.Ack(d.Tag, false)
		}
		if err == nil && !ok && !blocked {
			err = errors.New("the message that was published did not arrive")
		}
		return err
	})
	return healthyUnless(err)
}
