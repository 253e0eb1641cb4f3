//go:build soak

package life

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// comeAndGo repeats a short stay on one node after the other, and counts those that succeed.
func (w *clients) comeAndGo(name string, gap time.Duration, count *atomic.Int64, stay func(name string, turn int) bool) {
	turn := 0
	w.repeat(name, gap, func(served func()) {
		turn++
		if stay(name, turn) {
			count.Add(1)
			served()
		}
	})
}

// visit declares a reply queue, and gets an answer from another node. Every other visitor vanishes without closing its connection.
func (w *clients) visit(name string, turn int) bool {
	ctx, vanish := context.WithTimeout(w.ctx, patience/2)
	defer vanish()
	node := next(turn)
	return w.session(ctx, name, node, "", func(ch *amqp.Channel) error {
		q, err := ch.QueueDeclare("", false, true, true, false, nil)
		if err != nil {
			return err
		}
		if !w.session(ctx, "the server of "+name, next(node), "", func(server *amqp.Channel) error { return sendOne(server, q.Name) }) {
			return errors.New("its server has failed")
		}
		_, found, err := ch.Get(q.Name, true)
		if err != nil || !found {
			return cmp.Or(err, errors.New("the confirmed reply is missing"))
		}
		if turn%2 == 0 {
			closed := ch.NotifyClose(make(chan *amqp.Error, 1))
			vanish()
			<-closed
		}
		return nil
	})
}

// rent makes a virtual host of a new name, leaves a message in a mirrored queue, and deletes it all.
func (w *clients) rent(name string, turn int) bool {
	node, vhost := next(turn), fmt.Sprint("tenant", turn)
	defer func() {
		for !w.manage(name, node, "DELETE", "vhosts/"+vhost, "") && pause(w.ctx, time.Second) {
			node = next(node)
		}
	}()
	ctx, cancel := context.WithTimeout(w.ctx, patience/2)
	defer cancel()
	return w.manage(name, node, "PUT", "vhosts/"+vhost, "{}") &&
		w.manage(name, node, "PUT", "permissions/"+vhost+"/guest", `{"configure":".*","write":".*","read":".*"}`) &&
		w.manage(name, node, "PUT", "policies/"+vhost+"/safe", `{"pattern":"","apply-to":"queues","definition":`+safePolicy+`}`) &&
		w.session(ctx, name, node, vhost, func(ch *amqp.Channel) error {
			if _, err := ch.QueueDeclare("jobs", true, false, false, false, nil); err != nil {
				return err
			}
			return sendOne(ch, "jobs")
		})
}

// manage reports whether a request to the HTTP API has reached its aim.
func (w *clients) manage(name string, node int, verb, path, body string) bool {
	_, err := request(w.ctx, verb, w.c.HTTPAddress(node)+"/api/"+path, body)
	if err == nil || verb == "DELETE" && errors.Is(err, errNotFound) {
		return true
	}
	if w.ctx.Err() == nil {
		w.suffer(name, node, failed, err)
	}
	return false
}

func sendOne(ch *amqp.Channel, queue string) error {
	if err := ch.Confirm(false); err != nil {
		return err
	}
	confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, persistent([]byte("hello")))
	if err == nil && !confirm.Wait() {
		return errors.New("its message was not confirmed")
	}
	return err
}
