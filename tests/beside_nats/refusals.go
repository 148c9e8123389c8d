// The story of everyday refusals. It draws nothing, so that each run compares all their words.

package main

import (
	"strings"

	"github.com/nats-io/nats.go"
)

// Each line has a verb, a name, and members of the request. @ is the story's name.
const refusalSteps = `STREAM.CREATE @ "subjects":["@.>"],"deny_delete":true,"deny_purge":true
STREAM.CREATE @ "subjects":["@.other"]
STREAM.CREATE @-x "subjects":["@.a"]
STREAM.CREATE @-x "subjects":["@..a"]
STREAM.CREATE @-x "name":"@-y"
STREAM.CREATE @-x "num_replicas":5
STREAM.CREATE @-x "num_replicas":7
STREAM.CREATE @-x "num_replicas":-1
STREAM.CREATE @-x "max_msgs":"many"
STREAM.CREATE @-x "description":"LONG"
STREAM.CREATE @-x "sealed":true
STREAM.CREATE @-x "deny_purge":true,"allow_rollup_hdrs":true
STREAM.CREATE @-x "discard_new_per_subject":true
STREAM.CREATE @-x "discard_new_per_subject":true,"discard":"new"
STREAM.CREATE @-x "pedantic":true,"max_msgs":-2
STREAM.CREATE @-x "pedantic":true,"max_age":1000000000
STREAM.CREATE @-x "pedantic":true,"subject_delete_marker_ttl":1h
STREAM.CREATE @-x "pedantic":true,"subject_delete_marker_ttl":1h,"allow_msg_ttl":true
STREAM.CREATE @*x
STREAM.UPDATE @-x
STREAM.UPDATE @ "retention":"workqueue"
STREAM.UPDATE @ "deny_purge":true
STREAM.UPDATE @ "deny_delete":true
STREAM.PURGE @
STREAM.PURGE @ "seq":1,"keep":1
STREAM.MSG.DELETE @ "seq":1
STREAM.MSG.GET @ "seq":1
STREAM.MSG.GET @ "seq":1,"last_by_subj":"@.a"
publish @.a Nats-Expected-Stream:other
publish @.a Nats-Expected-Last-Sequence:5
publish @.a Nats-Expected-Last-Msg-Id:other
publish @.a Nats-Expected-Last-Subject-Sequence-Subject:@.b
publish @.a Nats-Rollup:sub
publish @.a Nats-TTL:5s
publish @.a Nats-Incr:1
publish @.a Nats-Batch-Id:1
publish @.a Nats-Schedule:soon
update @.c
create @.c "durable_name":"other"
create @.c "description":"LONG"
create @.c "filter_subject":"@..a"
create @.c "filter_subject":"@.a","filter_subjects":["@.b"]
create @.c "filter_subjects":["@.a","@.*"]
create @.c "filter_subjects":["@.a",""]
create @.c "deliver_subject":"to.*"
create @.c "deliver_subject":"to..a"
create @.c "deliver_policy":"by_start_sequence"
create @.c "deliver_policy":"by_start_time"
create @.c "opt_start_seq":2
create @.c "opt_start_time":"2001-01-01T00:00:00Z"
create @.c "rate_limit_bps":8000
create @.c "sample_freq":"half"
create @.c "backoff":[1h,-1]
create @.c
create @.c "max_deliver":5
update @.c "deliver_policy":"new","ack_policy":"all"
update @.c "ack_policy":"all"
update @.c "replay_policy":"original"
update @.c "deliver_subject":"to.@"
create @.p "deliver_subject":"to.@","deliver_policy":"by_start_sequence","opt_start_seq":1
update @.p "deliver_subject":"to.@","deliver_policy":"by_start_sequence","opt_start_seq":2
update @.p "deliver_policy":"by_start_sequence","opt_start_seq":1
STREAM.CREATE @-q "retention":"workqueue","max_msg_size":100,"max_msgs":1,"discard":"new"
create @-q.c "ack_policy":"none"
create @-q.c "ack_policy":"all"
create @-q.c "deliver_policy":"new"
create @-q.c "filter_subject":"@-q"
create @-q.d
create @-q.d "filter_subject":"@-q"
publish @-q Text:LONG
publish @-q Text:first
publish @-q Text:second
STREAM.CREATE @-l "consumer_limits":{"max_ack_pending":5,"inactive_threshold":1h},"max_consumers":1
create @-l.c "max_ack_pending":6
create @-l.c "inactive_threshold":2h
create @-l.c
create @-l.d
STREAM.UPDATE @-l "consumer_limits":{"max_ack_pending":4,"inactive_threshold":1h},"max_consumers":1
STREAM.CREATE @-s "allow_msg_ttl":true,"allow_rollup_hdrs":true
publish @-s Nats-Rollup:some
publish @-s Nats-TTL:soon
STREAM.UPDATE @-s
STREAM.UPDATE @-s "allow_msg_ttl":true,"sealed":true
STREAM.UPDATE @-s "allow_msg_ttl":true
STREAM.PURGE @-s
publish @-s Text:late`

func refusalMessage(verb, name, members string) *nats.Msg {
	if verb == "publish" {
		header, value, _ := strings.Cut(members, ":")
		return &nats.Msg{Subject: name, Header: nats.Header{header: {value}}}
	}
	body := parse([]byte("{" + members + "}")).(object)
	setDefault := func(member, value string) {
		if body[member] == nil {
			body[member] = value
		}
	}
	switch verb {
	case "create", "update":
		stream, consumer, _ := strings.Cut(name, ".")
		setDefault("durable_name", consumer)
		setDefault("ack_policy", "explicit")
		return apiMessage("CONSUMER.CREATE."+name,
			object{"stream_name": stream, "config": body, "action": verb})
	case "STREAM.CREATE", "STREAM.UPDATE":
		setDefault("name", name)
	}
	return apiMessage(verb+"."+name, body)
}

func refusalStory(s *story) {
	spell := strings.NewReplacer("@", s.name, "1h", "3600000000000", "2h", "7200000000000",
		"LONG", strings.Repeat("x", 5000))
	for line := range strings.SplitSeq(refusalSteps, "\n") {
		words := append(strings.Fields(spell.Replace(line)), "")
		// In a cluster, nats-server's node may not know yet what the previous step has made.
		s.read(line, only("error", func(c *client) facts {
			return c.request(refusalMessage(words[0], words[1], words[2]))
		}))
	}
}
