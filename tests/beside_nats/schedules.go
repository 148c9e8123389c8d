// The story of schedules. Some are due, and the others wait beyond the end of the story. Sequences
// and counts of messages are not compared: only nats-server keeps a schedule in the stream.

package main

import (
	"fmt"

	"github.com/nats-io/nats.go"

	. "railgun/tests/lib/judge"
)

const distantDate = "@at 2090-01-01T00:00:00+02:00"

type schedules struct {
	*story
	waiting map[string]map[*client]int // the sequences, by subject
	runs    int
}

func scheduleStory(s *story) {
	t := &schedules{story: s, waiting: map[string]map[*client]int{}}
	config := object{"name": s.name, "subjects": []string{s.name + ".>"},
		"allow_msg_schedules": true, "allow_msg_ttl": true, "num_replicas": s.replicas()}
	what, create := api("STREAM.CREATE."+s.name, config)
	s.do(what, only(`config\.(allow|deny).*`, create))
	delete(config, "allow_msg_schedules")
	s.read(api("STREAM.UPDATE."+s.name, config))
	t.refusals()
	t.repeat()
	s.steps = min(s.steps, 12) // nats-server fires only four times a second
	s.wander(t.survey, t.set, t.set, t.fire, t.remove, t.purge)
}

func (t *schedules) publish(subject string, pairs ...string) {
	headers := nats.Header{"Nats-Schedule": {distantDate}, "Nats-Schedule-Target": {t.name + ".due"}}
	for i := 0; i < len(pairs); i += 2 {
		headers.Set(pairs[i], pairs[i+1])
	}
	data, sequences := []byte(fmt.Sprint(t.IntN(1000))), map[*client]int{}
	answer := t.do(fmt.Sprint("schedule ", subject, headers), only("stream", func(c *client) facts {
		f := c.request(&nats.Msg{Subject: subject, Header: headers, Data: data})
		sequences[c] = f.number("seq")
		return f
	}))
	if answer.ok() {
		t.waiting[subject] = sequences
	}
}

func (t *schedules) refusals() {
	subject := t.subject()
	for _, pair := range [][]string{
		{"Nats-Schedule", "soon"}, {"Nats-Schedule", "@every 10ms"},
		{"Nats-Schedule", "@at 2090-01-01T00:00:00"}, {"Nats-Schedule", "0 0 24 * * *"},
		{"Nats-Schedule", "0 30 2 ? 2 1"},
		{"Nats-Schedule-Target", ""}, {"Nats-Schedule-Target", subject},
		{"Nats-Schedule-Target", "elsewhere"}, {"Nats-Schedule-Target", t.name + ".*"},
		{"Nats-Schedule-Time-Zone", "Mars"}, {"Nats-Schedule-Time-Zone", "Europe/Berlin"},
		{"Nats-Schedule-TTL", "soon"}, {"Nats-Schedule-Rollup", "all"}, {"Nats-Rollup", "all"},
		{"Nats-Schedule-Source", subject}, {"Nats-Schedule-Next", "soon"}, {"Nats-Scheduler", "a"},
	} {
		t.publish(subject, pair...)
	}
}

func (t *schedules) last(subject, paths string) (string, operation) {
	what, get := api("STREAM.MSG.GET."+t.name, object{"last_by_subj": subject})
	return what, only(`message\.(`+paths+`)`, get)
}

func (t *schedules) survey() {
	for _, subject := range t.subjectsOf("") {
		t.settle(t.last(subject, "subject|data"))
	}
}

func (t *schedules) set() {
	t.publish(t.subject(), pick(t.story, nil, []string{"Nats-Schedule", "@every 100h"},
		[]string{"Nats-Schedule", "0 30 2 29 2 *", "Nats-Schedule-Time-Zone", "Asia/Tokyo"})...)
}

func (t *schedules) awaitRun(target, paths string) {
	what, get := t.last(target, paths)
	t.do(what, func(c *client) (f facts) {
		Until(patience, func() bool { f = get(c); return f.ok() })
		return f
	})
}

func (t *schedules) fire() {
	t.runs++
	subject, target := t.subject(), fmt.Sprint(t.name, ".due.", t.runs)
	more := pick(t.story, []string{"Colour", "red"}, []string{"Nats-Msg-Id", target},
		[]string{"Nats-Schedule-TTL", "1h"}, []string{"Nats-Schedule-Rollup", "sub"})
	t.publish(subject,
		append(more, "Nats-Schedule", "@at 2020-01-01T00:00:00Z", "Nats-Schedule-Target", target)...)
	t.awaitRun(target, "subject|data|hdrs.*")
	t.settle(t.last(subject, "subject"))
	delete(t.waiting, subject)
}

func (t *schedules) repeat() {
	subject, target := t.name+".often", t.name+".due.often"
	t.publish(subject, "Nats-Schedule", pick(t.story, "@every 1s", "* * * * * *"),
		"Nats-Schedule-Target", target)
	t.awaitRun(target, "subject|data")
	t.do(api("STREAM.PURGE."+t.name, object{"filter": subject}))
}

func (t *schedules) remove() {
	subject := t.subject()
	if sequences := t.waiting[subject]; sequences != nil {
		t.do("delete "+subject, func(c *client) facts {
			return c.api("STREAM.MSG.DELETE."+t.name, object{"seq": sequences[c]})
		})
		delete(t.waiting, subject)
	}
}

func (t *schedules) purge() {
	filter := pick(t.story, t.subject(), t.name+".a.*", t.name+".b.>")
	t.do(api("STREAM.PURGE."+t.name, object{"filter": filter}))
	for _, subject := range t.subjectsOf(filter) {
		delete(t.waiting, subject)
	}
}
