// Stories about scripts that use the management API. Each has its own vhost, so that lists, policies
// and definitions have nothing of other stories.

package main

import (
	"fmt"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

// newVhost first removes what an earlier attempt has left.
func (s *story) newVhost(name string) api {
	a := api{s, s.port(), name}
	a.request("DELETE", "vhosts/VHOST", nil)
	a.call("PUT", "vhosts/VHOST", object{})
	return a
}

func (a api) someQueue() string { return pick(a.story, a.queues...) }

func (a api) someExchange() string { return pick(a.story, "orders", "events/a", "amq.direct") }

// No key has a tilde, for which RabbitMQ may answer with the status 500.
func (a api) someKey() string { return pick(a.story, "a", "a", "", "a.#", "b/c %") }

func (a api) somePair() string {
	start := route("bindings/VHOST/e", a.someExchange())
	if a.oneIn(4) {
		return route(start, "e", a.someExchange())
	}
	return route(start, "q", a.someQueue())
}

func (a api) putQueue() {
	s := a.story
	a.call("PUT", route("queues/VHOST", a.someQueue()), object{
		"durable": !s.oneIn(4), "auto_delete": s.oneIn(6),
		"arguments": pick(s, object{}, object{}, object{"x-max-length": pick[any](s, 3, 3, "a")},
			object{"x-message-ttl": lastingMs, "x-queue-type": "classic"})})
}

func (a api) putExchange() {
	s := a.story
	a.call("PUT", route("exchanges/VHOST", a.someExchange()), object{
		"type":    pick(s, "direct", "direct", "fanout", "fanout", "topic", "odd"),
		"durable": !s.oneIn(4), "internal": s.oneIn(8),
		"arguments": pick(s, object{}, object{}, object{"alternate-exchange": "amq.direct"})})
}

func (a api) bind() {
	a.call("POST", a.somePair(), object{"routing_key": a.someKey(),
		"arguments": pick(a.story, object{}, object{}, object{"own": 1})})
}

// unbind removes the bindings of two objects, by the names that the server lists for them.
func (a api) unbind() {
	pair := a.somePair()
	listed, _ := a.call("GET", pair, nil).([]any)
	for _, item := range listed {
		status, _ := a.request("DELETE",
			route(pair, fmt.Sprint(item.(object)["properties_key"])), nil)
		a.see("DELETE a listed binding", facts{}.put("status", status))
	}
	a.call("DELETE", route(pair, "a"), nil)
}

// No two policies have the same priority, because RabbitMQ would choose one by chance. A new
// limit with reject-publish is never exceeded, because RabbitMQ would drop the excess.
func (a api) changePolicy() {
	s, priority := a.story, a.IntN(2)
	path := route("policies/VHOST", fmt.Sprint("limit ", priority))
	if s.oneIn(3) {
		a.call("DELETE", path, nil)
		return
	}
	a.call("PUT", path, object{"priority": priority, "pattern": pick(s, ".*", "^jobs$", "a/b", "("),
		"apply-to": pick(s, "queues", "all"),
		"definition": pick(s, object{"max-length": pick(s, 1, 2, -1)},
			object{"max-length": 200, "overflow": "reject-publish"},
			object{"message-ttl": lastingMs})})
}

func (a api) publish() {
	s := a.story
	text := string(s.message().Body) + pick(s, "", " Größe")
	body := pick(s, object{"payload": text, "payload_encoding": "string"},
		object{"payload": []byte(text + pick(s, "", "\xff")), "payload_encoding": "base64"})
	body["properties"] = pick(s, object{}, object{"delivery_mode": 2, "message_id": "m"},
		object{"headers": object{"a": 1, "b": []any{"c", true}}, "timestamp": 1})
	exchange, key := "amq.default", a.someQueue()
	if s.oneIn(2) {
		exchange, key = a.someExchange(), a.someKey()
	}
	body["routing_key"] = key
	a.call("POST", route("exchanges/VHOST", exchange, "publish"), body)
}

func (a api) get() {
	s := a.story
	a.call("POST", route("queues/VHOST", a.someQueue(), "get"), object{"count": 1 + s.IntN(3),
		"ackmode":  pick(s, "ack", "reject") + "_requeue_" + pick(s, "true", "false"),
		"encoding": pick(s, "auto", "auto", "base64"), "truncate": pick(s, 3, 50_000)})
}

func (a api) remove() {
	s := a.story
	a.call("DELETE", pick(s, route("queues/VHOST", a.someQueue(), "contents"),
		route("queues/VHOST", a.someQueue())+pick(s, "", "?if-empty=true", "?if-unused=true"),
		route("exchanges/VHOST", a.someExchange())+pick(s, "", "?if-unused=true")), nil)
}

// With statistics, RabbitMQ would show a queue's old policy for a while.
func (a api) list() {
	a.call("GET", pick(a.story, "queues/VHOST?disable_stats=true", "exchanges/VHOST",
		"bindings/VHOST", "policies/VHOST", route("policies/VHOST", "limit 0"), "definitions/VHOST"),
		nil)
}

// For the bindings of a missing object, RabbitMQ answers with a list, and Railgun with 404.
func (a api) describe() {
	path, bindings := route("queues/VHOST", a.someQueue()), "/bindings"
	if a.oneIn(2) {
		path, bindings = route("exchanges/VHOST", a.someExchange()), "/bindings/source"
	}
	if found, _ := a.call("GET", path+"?disable_stats=true", nil).(object); found["name"] != nil {
		a.call("GET", path+bindings, nil)
	}
}

func apiStory(s *story) {
	a := s.newVhost(s.name)
	s.observer = s.connectTo(a.vhost).channel()
	// With a name beyond ASCII, RabbitMQ answers some mistakes with the status 500.
	s.queues = []string{"jobs", "mail a/b+%"}
	for range 4 {
		a.putQueue()
		a.putExchange()
	}
	s.wander(30, a.putQueue, a.putExchange, a.bind, a.bind, a.bind, a.unbind, a.changePolicy,
		a.publish, a.publish, a.publish, a.publish, a.get, a.get, a.remove, a.list, a.list,
		a.describe)

	definitions, copied := a.call("GET", "definitions/VHOST", nil), s.newVhost(s.name+".copy")
	for range 2 { // the second time, all exists
		status, _ := copied.request("POST", "definitions/VHOST", definitions)
		s.see("POST these definitions to another vhost", facts{}.put("status", status))
		copied.call("GET", "definitions/VHOST", nil)
	}
}

// An operator closes a connection. When its client hears of that, its queues must have ended,
// because it may declare them again at once.
func evictionStory(s *story) {
	operator := s.newVhost(s.name)
	s.observer = s.connectTo(s.name).channel()
	c := s.connectTo(s.name).channel()
	s.wander(2, func() {
		queue := fmt.Sprint(s.name, ".", s.IntN(2))
		f := pick(s, flags{Exclusive: true}, flags{AutoDelete: true},
			flags{AutoDelete: true, Durable: true}, flags{AutoDelete: true, Exclusive: true})
		c.declare(queue, f, nil)
		if !f.Exclusive || s.oneIn(2) {
			c.consume(queue, flags{}, nil)
		}
		path := operator.routeOf(c.connection)
		c.ask("is closed through the management API", func() (facts, error) {
			closed, statuses := c.connection.NotifyClose(make(chan *amqp.Error, 1)), make(chan int)
			go func() {
				status, _ := operator.request("DELETE", path, nil)
				statuses <- status
			}()
			why := <-closed
			seen := facts{}.put("close.error", fmt.Sprint(why.Code, " ", why.Reason))
			return seen.put("queue", s.observer.count(queue)).put("status", <-statuses), nil
		})
	})
}

// routeOf finds a connection by its address. RabbitMQ's routes with statistics lag by seconds.
func (a api) routeOf(c *connection) (path string) {
	a.need("the connection to be listed", func() bool {
		_, answer := a.request("GET", "connections/username/guest", nil)
		listed, _ := answer.([]any)
		for _, item := range listed {
			name, vhost := fmt.Sprint(item.(object)["name"]), item.(object)["vhost"]
			if vhost == a.vhost && strings.HasPrefix(name, c.socket.LocalAddr().String()+" ") {
				path = route("connections", name) + "?disable_stats=true"
			}
		}
		return path != ""
	})
	return path
}
