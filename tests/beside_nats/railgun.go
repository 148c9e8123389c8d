package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// railgun is a cluster of nodes that run `adminctl up`.
type railgun struct {
	site
	servers []*exec.Cmd
	daemons [][]string // the process IDs on each node
}

func newRailgun(at site) *railgun {
	return &railgun{at, make([]*exec.Cmd, at.nodes), make([][]string, at.nodes)}
}

func (r *railgun) start() {
	check(os.MkdirAll(r.folder, 0o700))
	r.up(0, "")
	for node := 1; node < r.nodes; node++ {
		r.up(node, "--join "+r.ask("cluster token"))
	}
	r.awaitHealth()
	if r.nodes > 1 { // a stream that moves shows one more replica, and a seed could not repeat that
		r.ask("cluster set balance=off")
	}
}

func (r *railgun) restart(nodes []int, kills bool) {
	r.checkDaemons()
	together(nodes, func(node int) {
		if kills {
			r.kill(node)
		} else {
			stop(r.servers[node], syscall.SIGTERM)
		}
	})
	together(nodes, func(node int) { r.up(node, "") })
	r.awaitHealth()
}

func (r *railgun) close() {
	r.checkDaemons()
	for node := range r.nodes {
		r.kill(node)
	}
	r.saveLogs()
	check(os.RemoveAll(r.folder))
}

func (r *railgun) up(node int, more string) {
	port := r.port(node)
	words := fmt.Sprintf("up --nats-port %d --port %d --cluster-port %d ", port, port+1, port+100)
	r.servers[node] = r.launch(node, r.adminctl(node, words+more))
	r.await("the port for NATS", func() bool {
		connection, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		return err == nil && connection.Close() == nil
	})
}

func (r *railgun) kill(node int) {
	daemons := r.children(node)
	check(r.servers[node].Process.Signal(syscall.SIGSTOP)) // or it would start them again
	for _, id := range daemons {
		check(syscall.Kill(must(strconv.Atoi(id)), syscall.SIGKILL))
	}
	stop(r.servers[node], syscall.SIGKILL)
	for _, id := range daemons {
		r.await("a daemon's end", func() bool {
			_, err := os.Stat("/proc/" + id)
			return err != nil
		})
	}
}

func (r *railgun) children(node int) []string {
	ids, _ := exec.Command("pgrep", "-P", fmt.Sprint(r.servers[node].Process.Pid)).Output()
	return strings.Fields(string(ids))
}

func (r *railgun) awaitHealth() {
	if r.nodes > 1 {
		r.ask("cluster status --wait")
	}
	for node := range r.nodes {
		r.daemons[node] = r.children(node)
	}
}

// A node starts a crashed daemon again, so clients may notice nothing.
func (r *railgun) checkDaemons() {
	for node, ids := range r.daemons {
		now := r.children(node)
		if slices.ContainsFunc(ids, func(id string) bool { return !slices.Contains(now, id) }) {
			r.fail(fmt.Sprint("a daemon has ended on node ", node))
		}
	}
}

func (r *railgun) await(what string, holds func() bool) {
	if !until(startLimit, holds) {
		r.fail("waited in vain for " + what)
	}
}

func (r *railgun) fail(why string) {
	r.saveLogs()
	panic(r.logs + ": " + why)
}

func (r *railgun) saveLogs() {
	for node := range r.nodes {
		// A node that has not started has no logs.
		_ = os.CopyFS(fmt.Sprint(r.logs, "-", node), os.DirFS(r.dir(node)+"/log"))
	}
}

func (r *railgun) ask(words string) (answer string) {
	r.await(words, func() bool {
		output, err := r.adminctl(0, words).Output()
		answer = string(output)
		return err == nil
	})
	return answer
}

func (r *railgun) adminctl(node int, words string) *exec.Cmd {
	command := exec.Command(programs+"/adminctl", "--dir", r.dir(node), "--timeout", "60s")
	command.Args = append(command.Args, strings.Fields(words)...)
	isOurs := func(variable string) bool { return strings.HasPrefix(variable, "RAILGUN_") }
	command.Env = append(slices.DeleteFunc(os.Environ(), isOurs),
		"RAILGUN_RAFTD_CLUSTER_ADVERTISE=127.0.0.1", "RAILGUN_FRONTD_TIMEOUTS_DRAIN_GRACE=100ms",
		"RAILGUN_LOGD_RETENTION_INTERVAL=50ms")
	for daemon := range strings.FieldsSeq("FRONTD ROUTERD LOGD RAFTD TIERD PUSHD") {
		command.Env = append(command.Env, "RAILGUN_"+daemon+"_HTTP_PORT=0")
	}
	return command
}
