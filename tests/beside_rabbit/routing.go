// Stories about exchanges and bindings. One connection changes them, and another publishes at once.

package main

import (
	"fmt"
	"strings"
)

type network struct {
	*story
	builder, publisher *channel
	exchanges, targets []string
	readers            []*channel // of the targets
	bindings           []binding
	key, pattern       func() string
	headers, condition func() table
}

func newNetwork(s *story, exchanges ...string) *network {
	key, none := func() string { return pick(s, "a", "b", "") }, func() table { return nil }
	n := &network{story: s, builder: s.connect().channel(), exchanges: exchanges,
		publisher: s.connect().channelWith("confirm"),
		key:       key, pattern: key, headers: none, condition: none}
	shared := s.connect()
	for i := range 3 {
		n.targets = append(n.targets, fmt.Sprint(s.name, ".", i))
		n.readers = append(n.readers, shared.channel())
		n.addTarget(i)
	}
	return n
}

func (n *network) addTarget(i int) {
	n.builder.declare(n.targets[i], flags{Durable: n.oneIn(2)}, nil)
	n.readers[i].consume(n.targets[i], flags{NoAck: true}, nil)
}

func (n *network) exchange() string { return pick(n.story, n.exchanges...) }

func (n *network) bind() {
	b := binding{n.exchange(), pick(n.story, n.targets...), n.pattern(), n.condition(), false}
	if len(n.exchanges) > 1 && n.oneIn(3) {
		b.To, b.ToExchange = n.exchange(), true
	}
	if n.builder.bind(b) {
		n.bindings = append(n.bindings, b)
	}
	n.publishTo(b.From)
}

func (n *network) unbind() {
	if len(n.bindings) == 0 {
		return
	}
	b := n.bindings[0]
	if n.oneIn(4) {
		b.Args = n.condition()
	} else {
		n.bindings = n.bindings[1:]
	}
	n.builder.unbind(b)
	n.survey()
	n.publishTo(b.From)
}

// survey waits for the end of exchanges that delete themselves.
func (n *network) survey() {
	n.await("which exchanges exist", func() facts {
		f, c := facts{}, n.observer
		for _, name := range n.exchanges {
			f.put(name, c.try("a passive declare", func() (facts, error) {
				return facts{}, c.ExchangeDeclarePassive(name, "", false, false, false, false, nil)
			}))
		}
		return f
	})
}

func (n *network) publish() { n.publishTo(n.exchange()) }

func (n *network) publishTo(exchange string) {
	for range 1 + n.IntN(3) {
		m := n.message()
		m.Headers = n.headers()
		n.publisher.publish(exchange, n.key(), n.oneIn(2), m)
	}
	n.publisher.sync()
}

func routingStory(s *story) {
	// The first exchange has the name of a queue.
	n := newNetwork(s, s.name+".0", s.name+".x", s.oddName(), "amq.fanout")
	n.condition = func() table { return pick(s, nil, nil, nil, table{"own": 1}) }
	n.headers = func() table {
		return pick(s, nil, nil, table{"own": 1}, table{"CC": []any{n.key(), n.key()}},
			table{"BCC": []any{n.key()}}, table{"CC": []any{}, "BCC": []any{n.key(), 1}})
	}
	declare := func() {
		for _, name := range n.exchanges[:3] {
			n.builder.declareExchange(name,
				pick(s, "direct", "direct", "fanout", "topic", "headers"),
				flags{Durable: s.oneIn(2), AutoDelete: s.oneIn(5), Internal: s.oneIn(8),
					NoWait: s.oneIn(6)},
				pick(s, nil, table{"alternate-exchange": n.exchange()}))
		}
	}
	declare()
	s.wander(30, n.bind, n.bind, n.bind, n.bind, n.unbind, n.publish, n.publish, declare,
		func() {
			n.builder.deleteExchange(n.exchange(), flags{IfUnused: s.oneIn(2)})
			n.survey()
		},
		func() { // a queue's bindings end with it
			i := s.IntN(len(n.targets))
			n.builder.delete(n.targets[i], flags{})
			n.survey()
			n.addTarget(i)
		},
		func() {
			m := s.message()
			m.Headers = table{pick(s, "CC", "BCC"): []any{pick(s, n.targets...), "nowhere"}}
			n.publisher.publish("", pick(s, n.targets[0], "nowhere"), true, m)
			n.publisher.sync()
		})
}

func topicStory(s *story) {
	n := newNetwork(s, pick(s, s.name, "amq.topic"))
	n.builder.declareExchange(n.exchange(), "topic", durable, nil)
	start := pick(s, "", "", strings.Repeat("0.", 28))
	words := func(choices ...string) func() string {
		return func() string {
			var all []string
			for range s.IntN(5) {
				all = append(all, pick(s, choices...))
			}
			return start + strings.Join(all, ".")
		}
	}
	odd := pick(s, "", ">", "a*", "#b", "A", "a b")
	n.key, n.pattern = words("a", "a", "b", odd), words("a", "b", "*", "*", "#", "#", odd)
	s.wander(20, n.bind, n.bind, n.unbind, n.unbind, n.publish)
}

func headerStory(s *story) {
	n := newNetwork(s, pick(s, s.name, "amq.headers", "amq.match"))
	n.builder.declareExchange(n.exchange(), "headers", durable, nil)
	odd := pick[any](s, "", true, nil, int64(1), int8(1), 1.0, []byte("1"))
	n.headers = func() table {
		headers := table{}
		for range s.IntN(4) {
			headers[pick(s, "a", "b", "x-c")] = pick(s, 1, "1", odd)
		}
		return headers
	}
	n.condition = func() table {
		args := n.headers()
		for name, value := range args { // see the row "bindings" of the manual
			switch odd.(type) {
			case int64, int8:
				if value == 1 {
					args[name] = odd
				}
			case []byte:
				if value == "1" {
					args[name] = odd
				}
			}
		}
		if !s.oneIn(4) {
			args["x-match"] = pick(s, "all", "any", "all-with-x", "any-with-x",
				pick[any](s, "odd", 1))
		}
		return args
	}
	s.wander(20, n.bind, n.bind, n.unbind, n.unbind, n.publish)
}

// Railgun stores and sends a queue's bindings in other ways beyond 4 KiB and beyond 256 KiB. The
// first queue is beyond both until after the fault, and the second one is near the lower limit.
func bindingStory(s *story) {
	n := newNetwork(s, s.name)
	n.builder.declareExchange(s.name, pick(s, "direct", "topic", "headers"), durable, nil)
	add := func(queue string, count, size int) (all []binding) {
		for i := range count {
			key := fmt.Sprint("user.", i)
			b := binding{s.name, queue, key, table{key: strings.Repeat("v", size)}, false}
			n.builder.bind(b)
			all = append(all, b)
		}
		return all
	}
	large, small := add(n.targets[0], 56, 6000), add(n.targets[1], 3, 1500)
	publish := func(b binding) {
		m := s.message()
		m.Headers = b.Args
		n.publisher.publish(s.name, b.Key, true, m)
	}
	s.wander(10, func() {
		b := pick(s, pick(s, large, large[:3], small)...)
		if s.oneIn(3) {
			n.builder.bind(b)
		} else {
			n.builder.unbind(b)
		}
		publish(b)
		publish(pick(s, large...))
		n.publisher.sync()
	})
	for _, queue := range n.targets[:2] {
		api{s, s.port(), s.round.vhost}.call("GET", route("queues/VHOST", queue, "bindings"), nil)
	}
}
