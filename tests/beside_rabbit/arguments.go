// Declares with good and bad arguments, and which repeated declares count as the same.

package main

import (
	"fmt"
	"maps"
)

type argument struct {
	name      string
	good, bad []any
}

var (
	longTimes  = []any{lastingMs, int64(lastingMs), uint32(lastingMs), int64(1) << 33}
	amounts    = []any{5, int8(5), uint8(5), int16(5), uint16(5), int64(5), 7}
	badNumbers = []any{-1, "5", true, nil}
	badTimes   = append([]any{int64(1) << 40, 1.5}, badNumbers...)

	commonArguments = []argument{
		{"x-expires", longTimes, append([]any{0}, badTimes...)},
		{"x-message-ttl", append([]any{0}, longTimes...), badTimes},
		{"x-max-length", amounts, badNumbers},
		{"x-max-length-bytes", amounts, badNumbers},
		{"x-overflow", []any{"drop-head", "reject-publish", "reject-publish-dlx"}, []any{"odd", 1}},
		{"x-dead-letter-exchange", []any{"", "missing", "amq.direct"}, []any{1, nil}},
		{"x-dead-letter-routing-key", []any{"a", "b"}, []any{1}},
		{"x-single-active-consumer", []any{true, false}, []any{1, "true"}},
		{"x-queue-leader-locator", []any{"balanced", "client-local"}, []any{"odd"}},
		{"x-consumer-timeout", longTimes[:2], nil},
		{"x-ha-policy", []any{"all", nil}, nil},
		{"own", []any{1, "a", table{"b": []any{}}}, nil},
	}
	classicArguments = append([]argument{
		{"x-queue-type", []any{"classic"}, []any{"odd", "", 1}},
		{"x-max-priority", append([]any{0, 255}, amounts...), append([]any{256}, badNumbers...)},
		{"x-queue-mode", []any{"lazy", "default"}, []any{"odd", 1}},
		{"x-queue-version", []any{2}, []any{3}},
		{"x-delivery-limit", nil, []any{3}},
		{"x-max-age", nil, []any{"1D"}},
	}, commonArguments...)
	quorumArguments = append([]argument{
		{"x-delivery-limit", append([]any{-1}, amounts...), []any{"5"}},
		{"x-dead-letter-strategy", []any{"at-most-once", "at-least-once"}, []any{"odd"}},
		{"x-quorum-initial-group-size", []any{1, 3}, []any{0}},
		{"x-queue-mode", nil, []any{"lazy"}},
	}, commonArguments...)
)

// vary returns a copy in which one argument is set or left out.
func (s *story) vary(args table, choices []argument, isBad bool) table {
	args = maps.Clone(args)
	a := pick(s, choices...)
	for range 5 { // changing an argument is more telling than adding one
		if other := pick(s, choices...); args[other.name] != nil {
			a = other
		}
	}
	if isBad && a.bad != nil {
		args[a.name] = pick(s, a.bad...)
	} else if a.good != nil && !s.oneIn(5) {
		args[a.name] = pick(s, a.good...)
	} else {
		delete(args, a.name)
	}
	return args
}

func argumentStory(s *story) {
	channels := []*channel{s.observer, s.connect().channel()}
	anyone := func() *channel { return pick(s, channels...) }
	queue := func() {
		name, f := fmt.Sprint(s.name, ".", len(s.history)), durable
		args, choices := table{}, classicArguments
		if s.oneIn(4) {
			args, choices = table{"x-queue-type": "quorum"}, quorumArguments
			anyone().declare(name, pick(s, flags{}, flags{Durable: true, AutoDelete: true},
				flags{Durable: true, Exclusive: true}), args)
		}
		for range 3 {
			if _, ok := anyone().declare(name, f, s.vary(args, choices, true)); ok {
				anyone().delete(name, flags{})
			}
		}
		for range s.IntN(6) {
			args = s.vary(args, choices, false)
		}
		if _, ok := anyone().declare(name, f, args); ok {
			for range 5 {
				anyone().declare(name, f, s.vary(args, choices, false))
			}
			anyone().declare(name, f, pick(s, args, nil))
			anyone().delete(name, flags{})
		}
	}
	exchange := func() {
		name := pick(s, s.oddName(), s.oddName(), pick(s, "", "amq.own", "amq.direct", "amq.match"))
		for range 4 {
			anyone().declareExchange(name, pick(s, "direct", "direct", "direct", "headers"),
				flags{Durable: !s.oneIn(5), AutoDelete: s.oneIn(5), Internal: s.oneIn(5)},
				pick(s, nil, nil, table{"own": 1}, table{"alternate-exchange": pick(s, "a", "b")}))
		}
		anyone().deleteExchange(name, flags{IfUnused: s.oneIn(2), NoWait: s.oneIn(4)})
	}
	s.wander(6, queue, queue, exchange)
}
