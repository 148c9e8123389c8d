// The story of what buckets are made of: limits and conditions for each subject, and removals.
// Railgun must show each change at once.

package main

import (
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

type keys struct{ messages }

func keyStory(s *story) {
	k := &keys{messages{story: s, config: s.streamConfig()}}
	k.config.Discard, k.config.AllowDirect = jetstream.DiscardNew, true
	k.config.MaxMsgs, k.config.AllowRollup = pick[int64](s, -1, -1, 3), !s.oneIn(4)
	if k.config.AllowRollup {
		k.config.MaxMsgsPerSubject = pick[int64](s, -1, 1, 3)
	}
	if k.config.MaxMsgs > 0 {
		k.config.Replicas = 1 // the row "full streams"
	}
	s.do(api("STREAM.CREATE."+s.name, k.config))
	s.wander(k.state, k.put, k.put, k.put, k.put, k.put, k.getDirectly, k.getDirectly, k.drop,
		k.state, k.list)
}

func (k *keys) state() {
	what, work := api("STREAM.INFO."+k.name, object{"subjects_filter": k.filter()})
	names := `messages|first_seq|last_seq|num_deleted|subjects\..*`
	if k.config.AllowRollup { // other streams may show an earlier count
		names += "|num_subjects"
	}
	k.read(what, only(`state\.(`+names+`)`, work))
}

func (k *keys) put() {
	subject := k.subject()
	last := k.read(api("STREAM.MSG.GET."+k.name, object{"last_by_subj": subject}))
	right, wrong := last.number("message.seq"), 0
	if !last.has("message.data") {
		wrong = right + 1 // the row "deleted keys"
	}
	choices := []nats.Header{nil, nil, nil,
		{jetstream.ExpectedLastSubjSeqHeader: {fmt.Sprint(right)}},
		{jetstream.ExpectedLastSubjSeqHeader: {fmt.Sprint(wrong)}}}
	if k.config.MaxMsgs < 0 { // the row "full streams"
		choices = append(choices, []nats.Header{{jetstream.MsgRollup: {"sub"}},
			{"KV-Operation": {"DEL"}},
			{"KV-Operation": {"PURGE"}, jetstream.MsgRollup: {"sub"}}}...)
	}
	m := &nats.Msg{Subject: subject, Header: pick(k.story, choices...)}
	if m.Header["KV-Operation"] == nil {
		m.Data = fmt.Append(nil, "v", len(k.history))
	}
	k.last = max(k.last, k.do(fmt.Sprint("put ", subject, " ", m.Header), func(c *client) facts {
		answer := c.request(m)
		answer["wording"] = answer["error.description"] // programs read the sequence in it
		return answer
	}).number("seq"))
}

// list compares the count that a watcher starts with, and the messages that count it down.
func (k *keys) list() {
	if !k.config.AllowRollup {
		return
	}
	name := fmt.Sprint("watcher", len(k.history))
	config := jetstream.ConsumerConfig{Name: name, DeliverSubject: "to." + k.name + "." + name,
		FilterSubject: k.filter(), AckPolicy: jetstream.AckNonePolicy, FlowControl: true,
		IdleHeartbeat: time.Hour, InactiveThreshold: time.Hour,
		DeliverPolicy: pick(k.story, 0, jetstream.DeliverLastPerSubjectPolicy)}
	k.read("list "+text(config), func(c *client) facts {
		path := k.name + "." + name
		info := c.api("CONSUMER.CREATE."+path, object{"stream_name": k.name, "config": config})
		if !info.ok() {
			return info
		}
		defer c.api("CONSUMER.DELETE."+path, nil)
		return received(c.listen(path, config, info.number("num_pending")))
	})
}
