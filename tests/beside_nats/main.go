// Gives the same drawn operations to nats-server and to Railgun, and compares the answers.
// Usage: beside-nats NATS_SERVER PROGRAMS SEED FOLDER LOGS
// The environment may have NODES, STORY, TRACE, ATTEMPTS, and PATIENCE in seconds.
package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const storiesOfAKind = 3

var (
	natsServer, programs, folder, logs string
	seed                               int

	// How long the sides may take to agree.
	patience    = time.Duration(option("PATIENCE", "30")) * time.Second
	attemptsMax = option("ATTEMPTS", "4")
	compared    atomic.Int64
)

var plots = map[string]func(*story){
	"streams": streamSettings, "consumers": consumerSettings, "messages": messageStory,
	"jobs": jobStory, "buckets": bucketStory, "objects": objectStory,
}

func option(name, usual string) int { return must(strconv.Atoi(cmp.Or(os.Getenv(name), usual))) }

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func together[T any](items []T, work func(T)) {
	var all sync.WaitGroup
	for _, item := range items {
		all.Go(func() { work(item) })
	}
	all.Wait()
}

// until repeats an attempt until it succeeds or the time is over.
func until(limit time.Duration, attempt func() bool) bool {
	for start := time.Now(); !attempt(); time.Sleep(time.Millisecond + time.Since(start)/10) {
		if time.Since(start) > limit {
			return false
		}
	}
	return true
}

func chosenStories() (names []string) {
	for _, plot := range slices.Sorted(maps.Keys(plots)) {
		for i := range storiesOfAKind {
			if name := fmt.Sprint(plot, i+1); strings.HasPrefix(name, os.Getenv("STORY")) {
				names = append(names, name)
			}
		}
	}
	if names == nil {
		panic("no such story")
	}
	return names
}

// judge plays all stories on so many nodes. nats-server has races of its own, so a story that
// differs is played again. It fails if nats-server repeats its answer, whatever Railgun does then.
func judge(nodes int) (passed bool) {
	passed = true
	earlier := map[string]*story{}
	for attempt, names := 1, chosenStories(); names != nil; attempt++ {
		stories := playRound(nodes, attempt, names)
		names = nil
		for _, s := range stories {
			before := earlier[s.name]
			switch {
			case before != nil && s.confirms(before):
				before.report("DIFFERENT")
				passed = false
			case s.differences != nil && attempt == attemptsMax:
				s.report("UNDECIDED")
				passed = false
			case s.differences != nil:
				earlier[s.name] = s
				names = append(names, s.name)
			case before != nil:
				fmt.Printf("nats-server was unsteady: %s: %.300s\n", s, before.differences[0])
			}
		}
	}
	return passed
}

func main() {
	natsServer, programs, folder, logs = os.Args[1], os.Args[2], os.Args[4], os.Args[5]
	seed = must(strconv.Atoi(os.Args[3]))
	checkManual()
	var failed atomic.Bool
	together(strings.Split(cmp.Or(os.Getenv("NODES"), "1,3"), ","), func(nodes string) {
		if !judge(must(strconv.Atoi(nodes))) {
			failed.Store(true)
		}
	})
	fmt.Printf("SEED=%d: %d operations in %.0f s\n", seed, compared.Load(),
		time.Since(began).Seconds())
	if failed.Load() {
		os.Exit(1)
	}
}
