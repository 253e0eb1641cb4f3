package management

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/state"
)

// Limits of GET /api/trace, which streams RabbitMQ's firehose (copies of all publishes and deliveries). If a client does not keep up, the
// oldest messages are dropped.
const (
	traceDuration = 10 * time.Minute // then the client must reconnect, which checks its rights again
	traceBacklog  = 1000
	traceBytes    = 16 << 20
	tracePrefetch = 16
	tracePayload  = 1024 // bytes of a body that are sent
)

// streamingResult is a handler's result that streams until the client disconnects.
type streamingResult interface {
	serve(a *API, w http.ResponseWriter, r *http.Request)
}

// traceStream sends the traced messages of a virtual host as server-sent events. It consumes them over an AMQP channel as the user, who
// therefore needs the same permissions as a client would.
type traceStream struct{ request *request }

// tracedMessage is a publish or a delivery. Its properties' headers are those of the firehose.
type tracedMessage struct {
	Time int64 `json:"time"` // Unix milliseconds
	message
}

// trace handles GET /api/trace/{vhost}. It records the permissions that the user must keep while the stream runs.
func (r *request) trace() (any, error) {
	v, _, err := r.findVHostInfo(r.path["vhost"])
	if err == nil && !v.Tracing {
		err = badRequest("tracing is off in vhost '%s'; an administrator turns it on with rabbitmqctl trace_on", v.Name)
	}
	r.needs = []door.PermissionQuery{
		{Kind: door.KindVHost, VHost: v.Name},
		{Kind: door.KindExchange, VHost: v.Name, Permission: rights.Read, Name: state.TraceExchange},
		{Kind: door.KindTopic, VHost: v.Name, Permission: rights.Read, Name: state.TraceExchange, RoutingKey: "#"},
	}
	return traceStream{r}, err
}

func (t traceStream) serve(a *API, w http.ResponseWriter, r *http.Request) {
	release, ok := a.admission.live.TryTake(t.request.user.Name, 1)
	if !ok {
		a.answer(w, r, &fault{status: http.StatusServiceUnavailable, kind: "unavailable",
			reason: fmt.Sprintf("the node sends live answers to %d pages already; close some, or try again later", maxStreams)})
		return
	}
	defer release()
	ctx, cancel := context.WithTimeout(r.Context(), traceDuration)
	defer cancel()
	defer context.AfterFunc(a.ctx, cancel)()
	t.request.Request = r.WithContext(ctx)
	err := t.request.withChannel(func(ch *amqpclient.Channel) error {
		window := ch.OpenWindow()
		defer window.Close()
		err := consumeTrace(ch)
		if err == nil {
			t.send(ctx, newEventStream(w, r), ch, window)
		}
		return err
	})
	if err != nil {
		a.answer(w, r, err)
	}
}

// consumeTrace declares a bounded, exclusive queue, binds it to the trace exchange, and consumes from it.
func consumeTrace(ch *amqpclient.Channel) error {
	q, err := ch.QueueDeclare(door.QueueDeclare{Exclusive: true, Arguments: door.Table{
		"x-queue-type": "classic", "x-max-length": traceBacklog, "x-max-length-bytes": traceBytes,
	}})
	if err == nil {
		err = ch.QueueBind(door.Binding{Source: state.TraceExchange, Destination: q.Name, RoutingKey: "#"}, false)
	}
	if err == nil {
		_, err = ch.Consume(q.Name, "", tracePrefetch, nil)
	}
	return err
}

// send forwards deliveries as events until the client leaves, ctx ends, the user loses a right, or the consumer ends.
func (t traceStream) send(ctx context.Context, s *eventStream, ch *amqpclient.Channel, window *amqpclient.Window) {
	defer s.close()
	heartbeat := time.NewTicker(liveHeartbeat)
	defer heartbeat.Stop()
	for s.flush() {
		select {
		case <-ch.Notifications():
		case <-heartbeat.C:
		case <-ctx.Done():
			return
		}
		deliveries, cancelled := ch.Deliveries()
		if ctx.Err() != nil || t.request.stillAllowed() != nil {
			return
		}
		for _, d := range deliveries {
			m, _ := describeMessage(d, "auto", tracePayload) // cannot fail: the node has encoded these properties itself
			if text, err := json.Marshal(tracedMessage{time.Now().UnixMilli(), m}); err == nil {
				s.write("data: %s\n\n", text)
			}
			window.Release(d.Size())
			_ = ch.Ack(d.Tag, false) // ch.Err reports a failure below
		}
		if cancelled || ch.Err() != nil {
			return
		}
	}
}
