// Notes what a story sees, or compares it with the script: what the same story saw on RabbitMQ.

package main

import (
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"os"
	"runtime"
	"strings"
	"time"

	. "railgun/tests/lib/judge"
)

// RabbitMQ has done its work when so many further looks show nothing new.
const quietLooks = 3

// A story draws operations on queues and exchanges whose names begin with its own. It may decide
// only by its dice and by what has been compared. It ends at its first difference.
type story struct {
	*rand.Rand
	round           *round
	name            string
	script, history []event
	differences     []string
	isPastFault     bool

	connections []*connection
	channels    []*channel
	observer    *channel
	queues      []string // whose counts are compared after each step
	counts      facts    // the last of these
	countsOnly  bool     // who gets which message is left to chance
	flush       func()   // makes RabbitMQ finish what passive declares do not wait for

	published, publishedBeforeFault int
}

type event struct {
	what string
	seen facts
}

func newStory(r *round, name string, script []event) *story {
	dice := rand.NewPCG(uint64(seed), uint64(crc32.ChecksumIEEE([]byte(name))))
	return &story{Rand: rand.New(dice), round: r, name: name, script: script, flush: func() {}}
}

func pick[T any](s *story, choices ...T) T { return choices[s.IntN(len(choices))] }

func (s *story) oneIn(n int) bool { return s.IntN(n) == 0 }

func (s *story) disconnect() {
	for _, c := range s.connections {
		_ = c.socket.Close() // it may have ended
	}
}

func (s *story) play() {
	defer func() {
		s.disconnect()
		if !s.isPastFault {
			s.round.halfway.Done()
		}
	}()
	s.observer = s.connect().channel()
	plots[strings.TrimRight(s.name, "0123456789")](s)
	s.settle()
}

// wander draws so many steps before the fault, and as many after it. Connections stay open.
func (s *story) wander(count int, steps ...func()) {
	for i := range 2 * count {
		if i == count {
			s.isPastFault, s.publishedBeforeFault = true, s.published
			s.round.halfway.Done()
			<-s.round.resumed
			s.see("the fault", facts{})
			s.settle()
		}
		pick(s, steps...)()
		s.settle()
	}
}

func (s *story) end(differences ...string) {
	s.differences = differences
	runtime.Goexit()
}

// see notes or compares one event. It returns what RabbitMQ has shown.
func (s *story) see(what string, seen facts) facts {
	what = neutral(what)
	s.history = append(s.history, event{what, seen})
	if os.Getenv("TRACE") != "" {
		fmt.Printf("%.3f %s: %s\n    %v\n", time.Since(began).Seconds(), s.name, what, seen)
	}
	if s.script == nil {
		return seen
	}
	expected := s.script[len(s.history)-1]
	if what != expected.what {
		s.end("on RabbitMQ, the story went on with: " + expected.what)
	}
	if differences := s.compare(seen, expected.seen); differences != nil {
		s.end(differences...)
	}
	return expected.seen
}

// await is for what happens in the background. It looks until it sees what the script has.
func (s *story) await(what string, look func() facts) facts {
	if s.script == nil {
		return s.see(what, s.whenQuiet(look))
	}
	var seen facts
	Until(patience, func() bool {
		seen = look()
		return s.compare(seen, s.script[len(s.history)].seen) == nil
	})
	return s.see(what, seen)
}

func (s *story) whenQuiet(look func() facts) (seen facts) {
	for quiet := 0; quiet < quietLooks; quiet++ {
		time.Sleep(s.round.leisure)
		s.flush()
		_ = s.observer.barrier() // a look need not ask the server; an error shows in the news
		if now := look(); !maps.Equal(now, seen) {
			seen, quiet = now, -1
		}
	}
	return seen
}

// need waits for something that the story itself can foresee.
func (s *story) need(what string, holds func() bool) {
	if !Until(patience, holds) {
		s.end("waited in vain for " + what)
	}
}

// settle compares the counts of the queues, and all that the channels have got unasked.
func (s *story) settle() {
	s.counts = s.await("then", func() facts {
		f := facts{}
		for i, queue := range s.queues {
			f.put(fmt.Sprint("queue", i), s.observer.count(queue))
		}
		deliveries := 0
		for _, c := range s.channels {
			f.put(c.name, c.news())
			deliveries += len(c.fresh)
		}
		if s.countsOnly {
			f.put("deliveries", deliveries)
		}
		return f
	})
	for _, c := range s.channels {
		c.takeNews()
	}
}

func (s *story) ready(queue int) int {
	return s.counts.number(fmt.Sprint("queue", queue, ".ready"))
}

// firstChange describes where a new script departs from the part that the story has played.
func (s *story) firstChange(script []event) string {
	for i, old := range s.script[:len(s.history)] {
		if old.what != script[i].what || !maps.Equal(old.seen, script[i].seen) {
			return fmt.Sprint(script[max(i-1, 0)].what, "; ", old.what, ": ",
				s.compare(old.seen, script[i].seen))
		}
	}
	return ""
}

func (s *story) report(nodes int) {
	var all []byte
	fmt.Printf("DIFFERENT: make beside-rabbit SEED=%d NODES=%d STORY=%s\n", seed, nodes, s.name)
	if s.isPastFault {
		fmt.Println("  after the fault", s.round.fault)
	}
	for i, e := range s.history {
		all = fmt.Appendf(all, "%s\n    %v\n", e.what, e.seen)
		if i >= len(s.history)-3 {
			fmt.Printf("  %.300s\n", e.what)
		}
	}
	all = fmt.Appendln(all, strings.Join(s.differences, "\n"))
	Check(os.WriteFile(fmt.Sprintf("%s/%s-on-%d.txt", logs, s.name, nodes), all, 0o600))
	fmt.Printf("    %s\n", strings.Join(s.differences[:min(len(s.differences), 8)], "\n    "))
}
