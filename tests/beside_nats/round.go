package main

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"

	. "railgun/tests/lib/judge"
)

// A round plays stories at the same time on new servers. In their middle, nodes restart.
type round struct {
	nodes        int
	ours, theirs cluster
	halfway      sync.WaitGroup
	restarted    chan struct{}
}

func playRound(nodes, attempt int, names []string) (stories []*story) {
	name := fmt.Sprintf("%d-nodes-%d", nodes, attempt)
	at := func(system string, port int) Site {
		return Site{Nodes: nodes, FirstPort: port + 1000*nodes, Protocol: "nats",
			Folder: filepath.Join(folder, system+name), Logs: filepath.Join(logs, system+name)}
	}
	r := &round{nodes: nodes, restarted: make(chan struct{}),
		ours: NewRailgun(at("railgun-", 10000), programs), theirs: newPeer(at("nats-", 20000))}
	both := []cluster{r.ours, r.theirs}
	Together(both, func(c cluster) {
		c.Start()
		awaitLeaders(c)
	})
	defer Together(both, cluster.Close)

	var all sync.WaitGroup
	r.halfway.Add(len(names))
	for _, name := range names {
		s := newStory(r, name)
		stories = append(stories, s)
		all.Go(s.play)
	}
	r.halfway.Wait()
	dice := rand.New(rand.NewPCG(uint64(seed), uint64(nodes)))
	chosen, kills := dice.Perm(nodes)[:1+dice.IntN(nodes)], dice.IntN(2) == 0
	Together(both, func(c cluster) {
		c.Restart(chosen, kills)
		awaitLeaders(c)
	})
	close(r.restarted)
	all.Wait()
	return stories
}
