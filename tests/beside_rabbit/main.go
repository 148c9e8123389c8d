// Plays drawn stories on RabbitMQ and notes what a program sees. Railgun must then show the same.
// Usage: beside-rabbit RABBIT_PORT PROGRAMS SEED FOLDER LOGS. Without them, it checks the manual.
// The environment may have NODES, STORY, FAULT, TRACE, and PATIENCE in seconds. NODES and STORY
// may be lists with commas. NODES=0 compares RabbitMQ with itself.
package main

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	. "railgun/tests/lib/judge"
)

const storiesOfAKind, attemptsMax = 1, 4

var (
	programs, folder, logs     string
	rabbitPort, seed, compared int

	began    = time.Now()
	patience = time.Duration(Option("PATIENCE", "60")) * time.Second
)

var plots = map[string]func(*story){
	"arguments": argumentStory, "queues": queueStory, "routing": routingStory,
	"topics": topicStory, "headers": headerStory, "properties": propertyStory,
	"errors": errorStory, "jobs": jobStory, "priorities": priorityStory, "lengths": lengthStory,
	"single": singleStory, "quorum": quorumStory, "tx": txStory, "crowd": crowdStory,
	"global": globalStory, "expiry": expiryStory, "retries": retryStory, "full": fullStory,
	"replies": replyStory, "monitor": monitorStory, "differences": differenceStory,
	"prefetch": prefetchStory, "bursts": burstStory, "standby": standbyStory, "hash": hashStory,
	"rounds": roundStory, "typed": typedStory, "uploads": uploadStory, "logins": loginStory,
	"evictions": evictionStory, "bindings": bindingStory, "random": randomStory,
	"api": apiStory,
}

// judge plays the stories on so many nodes. A script may have been noted before RabbitMQ had done
// all its work, so a difference stands only if RabbitMQ, with more time, repeats its answers.
func judge(nodes int, names []string, scripts map[string][]event) (passed bool) {
	passed = true
	for attempt := 1; names != nil; attempt++ {
		different := map[string]*story{}
		var doubted []string
		for _, s := range replay(nodes, attempt, names, scripts) {
			compared += len(s.history)
			if s.differences != nil {
				different[s.name], doubted = s, append(doubted, s.name)
			}
		}
		names = nil
		for name, script := range record(doubted, attempt) {
			s := different[name]
			if change := s.firstChange(script); change != "" && attempt < attemptsMax {
				fmt.Printf("RabbitMQ was unsteady: SEED=%d STORY=%s: %.300s\n", seed, name, change)
				scripts[name], names = script, append(names, name)
			} else if s.hasMetElection() && attempt < attemptsMax {
				fmt.Printf("a stalled leader was replaced: SEED=%d STORY=%s\n", seed, name)
				names = append(names, name)
			} else {
				s.report(nodes)
				passed = false
			}
		}
	}
	return passed
}

func main() {
	if len(os.Args) == 1 {
		checkManual()
		return
	}
	runtime.GOMAXPROCS(1) // or a stalled thread could hold back what the client has received
	rabbitPort, seed = Must(strconv.Atoi(os.Args[1])), Must(strconv.Atoi(os.Args[3]))
	programs, folder, logs = os.Args[2], os.Args[4], os.Args[5]
	names := ChosenStories(plots, storiesOfAKind)
	scripts, passed := record(names, 0), true
	for nodes := range strings.SplitSeq(cmp.Or(os.Getenv("NODES"), "1,3"), ",") {
		passed = judge(Must(strconv.Atoi(nodes)), names, scripts) && passed
	}
	fmt.Printf("SEED=%d: %d comparisons in %.0f s\n", seed, compared, time.Since(began).Seconds())
	if !passed {
		os.Exit(1)
	}
}
