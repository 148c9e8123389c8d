// Package judge has what the comparisons with nats-server and with RabbitMQ share.
package judge

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

func Option(name, usual string) int { return Must(strconv.Atoi(cmp.Or(os.Getenv(name), usual))) }

func Check(err error) {
	if err != nil {
		panic(err)
	}
}

func Must[T any](value T, err error) T {
	Check(err)
	return value
}

func Together[T any](items []T, work func(T)) {
	var all sync.WaitGroup
	for _, item := range items {
		all.Go(func() { work(item) })
	}
	all.Wait()
}

// Until repeats an attempt until it succeeds or the time is over.
func Until(limit time.Duration, attempt func() bool) bool {
	for start := time.Now(); !attempt(); time.Sleep(time.Millisecond + time.Since(start)/10) {
		if time.Since(start) > limit {
			return false
		}
	}
	return true
}

// ChosenStories returns the numbered names that begin with a word of the variable STORY.
func ChosenStories[T any](plots map[string]T, storiesOfAKind int) (names []string) {
	for _, plot := range slices.Sorted(maps.Keys(plots)) {
		for i := range storiesOfAKind {
			name := fmt.Sprint(plot, i+1)
			isChosen := func(start string) bool { return strings.HasPrefix(name, start) }
			if slices.ContainsFunc(strings.Split(os.Getenv("STORY"), ","), isChosen) {
				names = append(names, name)
			}
		}
	}
	if names == nil {
		panic("no such story")
	}
	return names
}
