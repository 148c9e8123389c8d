// Gives the same drawn operations to nats-server and to Railgun, and compares the answers.
// Usage: beside-nats NATS_SERVER PROGRAMS SEED FOLDER LOGS. Without them, it checks the manual.
// The environment may have NODES, STORY, TRACE, ATTEMPTS, and PATIENCE in seconds. NODES and
// STORY may be lists with commas.
package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	. "railgun/tests/lib/judge"
)

const storiesOfAKind = 3

var (
	natsServer, programs, folder, logs string
	seed                               int

	// How long the sides may take to agree.
	patience    = time.Duration(Option("PATIENCE", "30")) * time.Second
	attemptsMax = Option("ATTEMPTS", "5")
	compared    atomic.Int64
)

var plots = map[string]func(*story){
	"streams": streamSettings, "consumers": consumerSettings, "messages": messageStory,
	"jobs": jobStory, "buckets": bucketStory, "objects": objectStory, "schedules": scheduleStory,
	"crew": crewStory, "deadlines": deadlineStory, "keys": keyStory, "refusals": refusalStory,
}

// judge plays all stories on so many nodes. nats-server has races of its own, so a story that
// differs is played again. A difference stands until nats-server gives that answer of Railgun, too.
func judge(nodes int) (passed bool) {
	open, names := map[string][]*story{}, ChosenStories(plots, storiesOfAKind)
	for attempt := 1; attempt <= attemptsMax && names != nil; attempt++ {
		stories := playRound(nodes, attempt, names)
		names = nil
		for _, s := range stories {
			for _, earlier := range open[s.name] {
				if s.acquits(earlier) {
					fmt.Printf("nats-server was unsteady: %s: %.60s: %.200s\n", s,
						earlier.history[len(earlier.history)-1].what, earlier.differences)
				}
			}
			open[s.name] = slices.DeleteFunc(open[s.name], s.acquits)
			if s.differences != nil {
				open[s.name] = append(open[s.name], s)
			}
			if len(open[s.name]) > 0 {
				names = append(names, s.name)
			}
		}
	}
	for _, name := range names {
		open[name][0].report()
	}
	return names == nil
}

func main() {
	if len(os.Args) == 1 {
		checkManual()
		return
	}
	natsServer, programs, folder, logs = os.Args[1], os.Args[2], os.Args[4], os.Args[5]
	seed = Must(strconv.Atoi(os.Args[3]))
	var failed atomic.Bool
	Together(strings.Split(cmp.Or(os.Getenv("NODES"), "1,3"), ","), func(nodes string) {
		if !judge(Must(strconv.Atoi(nodes))) {
			failed.Store(true)
		}
	})
	fmt.Printf("SEED=%d: %d operations in %.0f s\n", seed, compared.Load(),
		time.Since(began).Seconds())
	if failed.Load() {
		os.Exit(1)
	}
}
