// The life of queues: names, owners, consumers and deletion, on two connections.

package main

import (
	"fmt"
	"slices"
	"strings"
)

// oddName begins with the story's name, unless the start is what makes it odd.
func (s *story) oddName() string {
	return pick(s, "", "", "", "_", "$", ".", "_INBOX.", "_amqp.") + s.name +
		pick(s, "", ".dlq", "-0", " with spaces", "@host.celery.pidbox", "/a:b", ".*.#.>", "..",
			"%2F", ".Größe", `"'\`, "UPPER", strings.Repeat("n", 100), strings.Repeat("+", 235))
}

func queueStory(s *story) {
	first, second := s.connect(), s.connect()
	channels := []*channel{first.channel(), first.channel(), second.channel()}
	s.queues = []string{s.name + ".plain", s.oddName(), s.name + ".drawn"}
	const drawn = 2 // the server names this queue
	kinds, owners := make([]flags, len(s.queues)), map[string]*socket{}

	var c *channel
	var i int
	declare := func() {
		exists := !strings.HasPrefix(s.counts[fmt.Sprint("queue", i, ".error")], "404")
		name, f := s.queues[i], kinds[i]
		if !exists || s.oneIn(3) {
			f = flags{Durable: s.oneIn(2), AutoDelete: s.oneIn(2), Exclusive: s.oneIn(3)}
		}
		if f.NoWait = i != drawn && s.oneIn(6); i == drawn && !exists {
			name = ""
		}
		if name, ok := c.declare(name, f, nil); ok {
			s.queues[i], kinds[i], owners[name] = name, f, nil
			if f.Exclusive {
				owners[name] = c.connection.socket
			}
		}
	}
	consume := func() { c.consume(s.queues[i], flags{NoAck: true, Exclusive: s.oneIn(5)}, nil) }
	steps := []func(){declare, declare, declare, declare, consume, consume, consume,
		func() { c.get(s.queues[i], true) },
		func() { c.purge(s.queues[i]) },
		func() { c.bind(binding{From: "amq.direct", To: s.queues[i], Key: fmt.Sprint(s.name, i)}) },
		func() { c.delete(s.queues[i], flags{IfUnused: s.oneIn(2), IfEmpty: s.oneIn(2)}) },
		func() { c.leave() },
		func() {
			c.cancel()
			c.inspect(s.queues[i])
		},
	}
	publish := func() {
		for _, other := range []*connection{first, second} { // the queue may be locked
			if other.channels[len(other.channels)-1].inspect(s.queues[i]).number("consumers") > 1 {
				return
			}
		}
		if s.oneIn(3) {
			c.publish("amq.direct", fmt.Sprint(s.name, i), true, s.message())
		} else {
			c.publish("", s.queues[i], true, s.message())
		}
		c.sync()
	}
	first.channel() // for publish, whose errors must end no consumers
	second.channel()
	s.settle()
	s.wander(40, func() {
		c, i = pick(s, channels...), s.IntN(len(s.queues))
		pick(s, append(steps, publish, publish, publish)...)()
		for name, owner := range owners {
			if !slices.Contains([]*socket{nil, first.socket, second.socket}, owner) {
				s.need("the end of an exclusive queue", func() bool {
					return strings.HasPrefix(s.observer.count(name)["error"], "404")
				})
				delete(owners, name)
			}
		}
	})
}

// In a vhost whose default type is quorum, a second declare shows which type a queue has got.
func typedStory(s *story) {
	c := s.connectTo(typedVhost).channel()
	types := []table{nil, nil, {"x-queue-type": "classic"}, quorum}
	s.wander(3, func() {
		name := fmt.Sprint(s.name, ".", len(s.history))
		f := flags{Durable: !s.oneIn(4), AutoDelete: s.oneIn(4), Exclusive: s.oneIn(4)}
		if _, ok := c.declare(name, f, pick(s, types...)); ok {
			c.declare(name, f, pick(s, types...))
			c.declare(name, f, pick(s, types...))
			c.delete(name, flags{})
		}
	})
}
