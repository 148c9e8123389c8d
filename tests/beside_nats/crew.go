// The story of a crew: consumers whose filters and limits change, and which return and give up
// messages, over changing connections. It leaves their positions to the story of jobs.

package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

type crew struct {
	*story
	stream   jetstream.StreamConfig
	members  []*member
	subjects []string        // of all that was stored
	untold   map[string]bool // CONSUMER.SEQUENCE of the messages that were removed while held
	// Whether one side of an interest stream may keep messages that no consumer needs.
	hasLeftovers, hasReader bool
}

func newCrew(s *story) *crew {
	c := &crew{story: s, stream: s.streamConfig(), untold: map[string]bool{}}
	c.stream.Duplicates = time.Hour
	c.stream.Retention = map[byte]jetstream.RetentionPolicy{'1': jetstream.LimitsPolicy,
		'2': jetstream.InterestPolicy, '3': jetstream.WorkQueuePolicy}[s.name[len(s.name)-1]]
	if c.hasLimits() {
		c.stream.MaxMsgs = pick[int64](s, -1, -1, 12)
	}
	s.do(api("STREAM.CREATE."+s.name, c.stream))
	return c
}

func crewStory(s *story) {
	c := newCrew(s)
	s.steps, s.afterRestart = 60, c.resume
	c.reconnect()
	s.wander(c.survey, c.publish, c.publish, c.work, c.work, c.work, c.work, c.work,
		func() { pick(s, c.hire, c.hire, c.reconnect, c.connectToo, c.get, c.purge)() })
	c.finish()
}

func (c *crew) hasLimits() bool  { return c.stream.Retention == jetstream.LimitsPolicy }
func (c *crew) isInterest() bool { return c.stream.Retention == jetstream.InterestPolicy }
func (c *crew) isQueue() bool    { return c.stream.Retention == jetstream.WorkQueuePolicy }

func (c *crew) survey() {
	c.state()
	for _, m := range c.members {
		m.info()
	}
	c.checkEndings()
}

// state also waits for what the sides remove in the background.
func (c *crew) state() facts {
	names := "last_seq|consumer_count"
	if !c.hasLeftovers { // the rows "given-up messages" and "late removal"
		names += "|messages|first_seq"
	}
	what, work := api("STREAM.INFO."+c.name, nil)
	return c.settle(what, only(`state\.(`+names+`)`, work))
}

// checkEndings compares the advisories of the messages that were given up since the last check.
func (c *crew) checkEndings() {
	seen := map[*client]map[string][]any{c.ours: {}, c.theirs: {}}
	c.settle("advisories of endings", func(side *client) facts {
		for _, m := range side.news() {
			told := parse(m.Data).(object)
			if side == c.theirs && told["reason"] == "Unacknowledged message was deleted" {
				continue // its cluster may also say so of an acknowledged one
			}
			delete(told, "consumer_seq") // the row "redeliveries"
			if told["stream_seq"] != nil && told["type"] != "io.nats.jetstream.advisory.v1.nak" &&
				!c.untold[fmt.Sprint(told["consumer"], ".", told["stream_seq"])] {
				key := fmt.Sprint(m.Subject, ".", told["stream_seq"])
				seen[side][key] = append(seen[side][key], told)
			}
		}
		return outcome(seen[side], nil)
	})
}

func (c *crew) publish() {
	id := fmt.Sprint(c.IntN(6), c.hasRestarted) // nats-server would forget those that are removed
	c.add(c.subject(), pick(c.story, nil, nats.Header{"Colour": {"red"}},
		nats.Header{jetstream.MsgIDHeader: {id}},
		nats.Header{jetstream.ExpectedLastSeqHeader: {fmt.Sprint(len(c.subjects) + c.IntN(2))}}))
}

func (c *crew) add(subject string, headers nats.Header) {
	if c.store(subject, headers, 10).number("seq") > len(c.subjects) {
		c.subjects = append(c.subjects, subject)
	}
	if c.stream.MaxMsgs > 0 {
		c.forgetBelow(c.state().number("state.first_seq"))
	}
}

func (c *crew) forgetBelow(first int) {
	for _, m := range c.members {
		for sequence := range m.held {
			if sequence < first {
				c.untold[fmt.Sprint(m.config.Name, ".", sequence)] = true
				delete(m.held, sequence)
			}
		}
	}
}

func (c *crew) message(sequence int) (string, operation) {
	return api("STREAM.MSG.GET."+c.name, object{"seq": sequence})
}

func (c *crew) theyHave(sequence int) bool {
	_, get := c.message(sequence)
	return get(c.theirs).ok()
}

func (c *crew) get() {
	c.state()
	sequence := 1 + c.IntN(len(c.subjects)+1)
	if c.hasLimits() || !c.hasLeftovers && c.theyHave(sequence) { // the row "given-up messages"
		c.read(c.message(sequence))
	}
}

func (c *crew) purge() {
	if c.subjects == nil {
		return
	}
	c.survey()
	end := len(c.subjects) + 1
	first := 2 + c.IntN(end-1)
	for first < end && (c.hasLeftovers || !c.theyHave(first)) { // the row "emptied streams"
		first++
	}
	body := pick(c.story, object{}, object{"seq": first}, object{"keep": 1 + c.IntN(9)})
	if c.hasLeftovers {
		what, work := api("STREAM.PURGE."+c.name, pick(c.story, nil, object{"seq": end}))
		c.do(what, only("success", work))
		c.forgetBelow(end)
		c.hasLeftovers = c.hasReader
	} else {
		c.do(api("STREAM.PURGE."+c.name, body))
		c.forgetBelow(c.state().number("state.first_seq"))
		c.returnAgain()
	}
}

func (c *crew) reconnect() {
	c.history = append(c.history, event{what: "reconnect"})
	c.ours.reconnect()
	c.theirs.reconnect()
}

func (c *crew) connectToo() {
	wouldDiffer := func(m *member) bool { return m.acksAll() && len(m.held) > 0 }
	if slices.ContainsFunc(c.members, wouldDiffer) {
		return // the row "acknowledging all"
	}
	node := c.IntN(c.round.nodes)
	c.history = append(c.history, event{what: fmt.Sprint("connect to node ", node)})
	c.ours.connectToo(c.round.ours.URLs()[node])
	c.theirs.connectToo(c.round.theirs.URLs()[node])
}

func (c *crew) resume() {
	c.reconnect()
	c.returnAgain()
}

// returnAgain reminds nats-server of the returned messages. A restart or a purge makes it forget.
func (c *crew) returnAgain() {
	for _, m := range c.members {
		m.info()
		for _, d := range m.held {
			if d.isReturned {
				d.say("-NAK")(c.theirs)
			}
		}
	}
}

func (c *crew) work() {
	if len(c.members) == 0 {
		c.hire()
	} else if m := pick(c.story, c.members...); c.oneIn(5) {
		pick(c.story, m.changeFilter, m.changeFilter, m.changeFilter, m.changeLimit, m.leave)()
	} else {
		pick(c.story, m.receive, m.answerSome)()
	}
}

func (c *crew) anyFilter() string {
	if c.oneIn(4) {
		return ""
	}
	return c.name + pick(c.story, ".a.*", ".*.x", ".a.y", ".b.>", ".c")
}

// hasRival says whether another member of a work queue gets or holds one of a filter's subjects.
func (c *crew) hasRival(name, filter string) bool {
	var taken []string
	for _, m := range c.members {
		if m.config.Name != name {
			taken = append(taken, c.subjectsOf(m.config.FilterSubject)...)
			for sequence := range m.held { // the row "changed filters"
				taken = append(taken, c.subjects[sequence-1])
			}
		}
	}
	return c.isQueue() &&
		slices.ContainsFunc(taken, func(s string) bool { return matches(s, filter) })
}

func (c *crew) hire() {
	s, name := c.story, fmt.Sprint("member", c.IntN(3))
	config := jetstream.ConsumerConfig{Name: name, Durable: pick(s, name, ""),
		FilterSubject: c.anyFilter(), HeadersOnly: s.oneIn(8)}
	if slices.ContainsFunc(c.members, func(m *member) bool { return m.config.Name == name }) {
		return
	}
	if c.hasRival(name, config.FilterSubject) {
		if s.round.nodes > 1 {
			return // a cluster of nats-server would go on counting a consumer that it has refused
		}
		config.FilterSubject = ""
	}
	if config.Durable == "" {
		config.InactiveThreshold = time.Hour
	}
	if !c.isQueue() {
		config.AckPolicy = pick(s, 0, 0, 0, jetstream.AckAllPolicy, jetstream.AckNonePolicy)
		config.DeliverPolicy = pick(s, 0, 0, jetstream.DeliverNewPolicy,
			jetstream.DeliverLastPolicy, jetstream.DeliverByStartSequencePolicy)
	}
	if c.hasLeftovers || c.isInterest() && config.DeliverPolicy == jetstream.DeliverLastPolicy {
		config.DeliverPolicy = jetstream.DeliverNewPolicy // also the row "last message"
	}
	if config.DeliverPolicy == jetstream.DeliverByStartSequencePolicy {
		config.OptStartSeq = uint64(1 + s.IntN(len(c.subjects)+1))
	}
	if config.AckPolicy != jetstream.AckNonePolicy {
		config.AckWait, config.MaxDeliver = time.Hour, pick(s, -1, 1, 2, 2, 3)
		config.MaxAckPending = pick(s, 3, 1000)
	}
	if s.oneIn(3) {
		config.DeliverSubject, config.MaxAckPending = "to."+s.name+"."+name, 0
	}
	c.join(config)
	if c.isInterest() && config.Durable == "" && config.AckPolicy == jetstream.AckNonePolicy {
		c.hasLeftovers, c.hasReader = true, true
	}
}

func (c *crew) join(config jetstream.ConsumerConfig) *member {
	c.state()
	m := &member{crew: c, config: config, path: c.name + "." + config.Name,
		held: map[int]*delivery{}}
	if m.configure() {
		c.members = append(c.members, m)
	}
	return m
}

// finish works everything off. In a work queue, a new consumer must get each unfinished job.
func (c *crew) finish() {
	if c.isQueue() {
		for len(c.members) > 0 {
			c.members[0].leave()
		}
		c.join(jetstream.ConsumerConfig{Name: "last", Durable: "last", AckWait: time.Hour})
	}
	for _, subject := range c.subjectsOf("") {
		c.add(subject, nil)
	}
	for _, m := range c.members {
		m.drain()
		m.workOff()
	}
	c.survey()
	if !c.hasLimits() && !c.hasReader {
		c.awaitEmpty()
	}
	c.do(api("STREAM.DELETE."+c.name, nil))
}

// awaitEmpty purges only nats-server: Railgun must remove the messages by itself.
func (c *crew) awaitEmpty() {
	c.theirs.api("STREAM.PURGE."+c.name, nil)
	c.hasLeftovers = false
	c.state()
}
