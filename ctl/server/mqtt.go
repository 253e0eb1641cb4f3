package server

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/broker"
	"warren/dataplane/broker/clients/mqttsession"
	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/door/mqtt"
	"warren/dataplane/door/mqtt/packet"
	"warren/metadata/state"
)

// mqttAdmin manages what the cluster stores for MQTT: retained messages and sessions.
type mqttAdmin struct{ *adapter }

func (a mqttAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleRows(admin.ListRetained, a.listRetained),
		admin.HandleChangingQuery(admin.DeleteRetained, a.deleteRetained),
		admin.HandleQuery(admin.StoredSession, a.storedSession),
	}
}

// topics returns the settings with which this node translates between MQTT topics and routing keys.
func (a mqttAdmin) topics() *mqtt.Config { return &mqtt.Config{Sparkplug: a.cfg.Config.MQTT.Sparkplug} }

// parseRetainedRequest checks a request about retained messages, and returns its filter as a binding key.
func (a mqttAdmin) parseRetainedRequest(f admin.TopicFilter) (service *mqttsession.Service, key string, err error) {
	if !a.hasVhost(f.VHost) {
		return nil, "", noVhost(f.VHost)
	}
	key, err = a.topics().FilterKey(f.Filter)
	if malformed := (*packet.Error)(nil); errors.As(err, &malformed) {
		return nil, "", admin.Errorf(admin.CodeBadRequest, "%s", malformed.Text)
	}
	service = a.n.Devices()
	if service == nil {
		return nil, "", refusal(broker.ErrNotUp)
	}
	return service, key, err
}

func (a mqttAdmin) listRetained(ctx context.Context, f admin.TopicFilter, row func(admin.RetainedMessage) error) error {
	service, key, err := a.parseRetainedRequest(f)
	if err != nil {
		return err
	}
	topics := a.topics()
	var refused error
	err = service.ListRetained(ctx, f.VHost, key, func(r *copyaccess.Row) error {
		refused = row(admin.RetainedMessage{Topic: topics.TopicOf(r.Key), Size: r.Size, Expires: a.unixMillis(r.Expiry)})
		return refused
	})
	if err != nil && refused == nil {
		return admin.Errorf(admin.CodeUnavailable, "the retained messages cannot be read: %v", err)
	}
	return err
}

func (a mqttAdmin) deleteRetained(ctx context.Context, f admin.TopicFilter) (uint64, error) {
	service, key, err := a.parseRetainedRequest(f)
	if err != nil {
		return 0, err
	}
	deleted, err := service.DeleteRetained(ctx, f.VHost, key)
	a.n.Removals.Record(removals.Removal{
		Kind: removals.MessagesDeleted, VHost: f.VHost, Queue: state.RetainedTable, By: removalActor(ctx),
		Count: removals.Count{Messages: uint64(deleted), Incomplete: err != nil},
	})
	if err != nil {
		return 0, admin.Errorf(admin.CodeUnavailable, "%d retained messages are known to be deleted, and others may be left: %v", deleted, err)
	}
	return uint64(deleted), nil
}

// storedSession returns the queues of an MQTT client's session (at most one each for QoS 0 and 1), and the subscriptions that their
// bindings represent.
func (a mqttAdmin) storedSession(_ context.Context, client admin.ObjectName) (out admin.MQTTSession, _ error) {
	topics := a.topics()
	for queueQoS := range byte(2) {
		name := mqtt.SessionQueue(client.Name, queueQoS)
		var bindings []*state.Binding
		a.n.View(func(s *state.State) {
			if _, exists := s.Queue(client.VHost, name); exists {
				out.Queues = append(out.Queues, name)
				bindings = s.BindingsTo(client.VHost, state.KindQueue, name)
			}
		})
		for _, b := range bindings {
			if b.Source != a.cfg.Config.MQTT.Exchange {
				continue
			}
			arguments, _ := declare.Arguments(b.Arguments) // unreadable arguments have no effect
			// Some bindings only record a fact, such as that the session has two queues, and represent no subscription.
			if mqtt.IsMarkBinding(b.RoutingKey, arguments) {
				continue
			}
			filter, qos := topics.SubscriptionOf(b.RoutingKey, arguments, queueQoS)
			out.Subscriptions = append(out.Subscriptions, admin.Subscription{Filter: filter, QoS: int(qos)})
		}
	}
	slices.SortFunc(out.Subscriptions, func(a, b admin.Subscription) int { return cmp.Compare(a.Filter, b.Filter) })
	return out, nil
}
