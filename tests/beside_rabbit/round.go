// Prepares a server, plays stories on it at the same time, and lets a fault happen in their middle.

package main

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	. "railgun/tests/lib/judge"
)

// As long as "/", because the words of an error are cut at 255 bytes.
const rabbitVhost = "r"

// On both servers, the default queue type of this vhost is quorum.
const typedVhost, typedDefault = "typed", `"default_queue_type": "quorum"`

// With these limits, a small crowd has to wait. insecure_listen admits guest from proxyAddress.
const frontdSettings = `run_dir = "$NODE_DIR/run"; data_dir = "$NODE_DIR/data/frontd";
limits = { inbound_total = "4M"; connections_per_address = 2; };
insecure_listen = %t;
`

type round struct {
	hasStall  bool // a stream has got more leaders than the fault explains
	ports     []int
	vhost     string
	isRailgun bool
	leisure   time.Duration // between two looks at RabbitMQ
	fault     string
	halfway   sync.WaitGroup
	resumed   chan struct{}
}

func (r *round) play(names []string, scripts map[string][]event, fault func()) (stories []*story) {
	var all sync.WaitGroup
	r.resumed = make(chan struct{})
	r.halfway.Add(len(names))
	for _, name := range names {
		s := newStory(r, name, scripts[name])
		stories = append(stories, s)
		all.Go(s.play)
	}
	r.halfway.Wait()
	fault()
	close(r.resumed)
	all.Wait()
	return stories
}

func playOnRabbit(names []string, scripts map[string][]event, leisure time.Duration) []*story {
	if names == nil {
		return nil
	}
	for vhost, body := range map[string]string{rabbitVhost: "", typedVhost: typedDefault} {
		askMonitor(rabbitPort, "DELETE", "vhosts/"+vhost)
		status, answer := askMonitor(rabbitPort, "PUT", "vhosts/"+vhost, "{", body, "}")
		if status != http.StatusCreated {
			panic(fmt.Sprint("RabbitMQ has made no vhost: ", status, answer))
		}
	}
	r := &round{ports: []int{rabbitPort}, vhost: rabbitVhost, leisure: leisure}
	return r.play(names, scripts, func() {})
}

// record returns what RabbitMQ shows in each story. Later attempts give it more time.
func record(names []string, attempt int) map[string][]event {
	scripts := map[string][]event{}
	for _, s := range playOnRabbit(names, nil, time.Duration(attempt*attempt)*10*time.Millisecond) {
		if s.differences != nil {
			fmt.Printf("RabbitMQ has not finished the story %s: %s\n", s.name, s.differences)
			os.Exit(75)
		}
		scripts[s.name] = s.history
	}
	return scripts
}

func replay(nodes, attempt int, names []string, scripts map[string][]event) []*story {
	if nodes == 0 {
		return playOnRabbit(names, scripts, 0)
	}
	name := fmt.Sprintf("%d-nodes-%d", nodes, attempt)
	cluster := NewRailgun(Site{Nodes: nodes, FirstPort: 15000, Protocol: "amqp",
		Folder: filepath.Join(folder, name), Logs: filepath.Join(logs, name)}, programs)
	for node := range nodes {
		Check(os.MkdirAll(cluster.Dir(node)+"/etc", 0o700))
		Check(os.WriteFile(cluster.Dir(node)+"/etc/frontd.conf",
			fmt.Appendf(nil, frontdSettings, proxyAddress != nil), 0o600))
	}
	cluster.Start()
	defer cluster.Close()
	definitions := filepath.Join(folder, "definitions.json")
	Check(os.WriteFile(definitions, fmt.Appendf(nil,
		`{"vhosts": [{"name": %q, "metadata": {%s}}]}`, typedVhost, typedDefault), 0o600))
	cluster.Ask("amqp import " + definitions)

	dice := rand.New(rand.NewPCG(uint64(seed), uint64(nodes)))
	faults := []string{"none", "stop-logd", "kill-logd", "kill-logd", "kill-raftd"}
	r := &round{vhost: "/", isRailgun: true,
		fault: cmp.Or(os.Getenv("FAULT"), faults[dice.IntN(len(faults))])}
	for node := range nodes {
		r.ports = append(r.ports, cluster.Port(node))
	}
	stories := r.play(names, scripts, func() {
		signals := map[string]syscall.Signal{"stop": syscall.SIGTERM, "kill": syscall.SIGKILL}
		if how, daemon, found := strings.Cut(r.fault, "-"); found {
			cluster.EndDaemon(dice.IntN(nodes), daemon, signals[how])
		}
	})
	r.hasStall = hasExtraElection(cluster.Logs, r.fault) // before Close moves the leaders
	return stories
}

// hasExtraElection reports whether a stream has got more leaders than the fault explains. The first
// leader has term 2. On a busy machine, a stall can look like a crash.
func hasExtraElection(logs, fault string) bool {
	term := "3"
	if strings.HasSuffix(fault, "logd") {
		term = "4"
	}
	election := regexp.MustCompile(`leads a stream" log_group=\d+ term=` + term + `\b`)
	return slices.ContainsFunc(Must(filepath.Glob(logs+"-*.log")), func(path string) bool {
		return election.Match(Must(os.ReadFile(path)))
	})
}

// hasMetElection reports whether the story differs only in redelivered flags, after a stall.
func (s *story) hasMetElection() bool {
	isOther := func(text string) bool { return !strings.Contains(text, `Redelivered: "true"`) }
	return s.round.hasStall && !slices.ContainsFunc(s.differences, isOther)
}
