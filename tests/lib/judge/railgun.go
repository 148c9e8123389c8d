package judge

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

// Railgun is a cluster of nodes that run `adminctl up`.
type Railgun struct {
	Site
	programs string
	servers  []*exec.Cmd
	daemons  [][]string // the process IDs on each node
}

func NewRailgun(at Site, programs string) *Railgun {
	return &Railgun{at, programs, make([]*exec.Cmd, at.Nodes), make([][]string, at.Nodes)}
}

func (r *Railgun) Start() {
	Check(os.MkdirAll(r.Folder, 0o700))
	r.up(0, "")
	for node := 1; node < r.Nodes; node++ {
		r.up(node, "--join "+r.Ask("cluster token"))
	}
	r.awaitHealth()
	if r.Nodes > 1 { // a stream that moves shows one more replica, and a seed could not repeat that
		r.Ask("cluster set balance=off")
	}
}

func (r *Railgun) Restart(nodes []int, kills bool) {
	r.checkDaemons()
	Together(nodes, func(node int) {
		if kills {
			r.kill(node)
		} else {
			Stop(r.servers[node], syscall.SIGTERM)
		}
	})
	Together(nodes, func(node int) { r.up(node, "") })
	r.awaitHealth()
}

// EndDaemon sends a signal to a daemon, and waits until its node has started another.
func (r *Railgun) EndDaemon(node int, name string, signal syscall.Signal) {
	r.checkDaemons()
	old := r.children(node, name)[0]
	Check(syscall.Kill(Must(strconv.Atoi(old)), signal))
	r.await("a new "+name, func() bool {
		now := r.children(node, name)
		return len(now) == 1 && now[0] != old
	})
	r.daemons[node][slices.Index(r.daemons[node], old)] = r.children(node, name)[0]
}

func (r *Railgun) Close() {
	r.checkDaemons()
	for node := range r.Nodes {
		r.kill(node)
	}
	r.saveLogs()
	Check(os.RemoveAll(r.Folder))
}

func (r *Railgun) up(node int, more string) {
	port := r.Port(node)
	words := fmt.Sprintf("up --%s-port %d --port %d --cluster-port %d ",
		r.Protocol, port, port+1, port+100)
	r.servers[node] = r.Launch(node, r.adminctl(node, words+more))
	r.await("the port for "+r.Protocol, func() bool {
		connection, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		return err == nil && connection.Close() == nil
	})
}

func (r *Railgun) kill(node int) {
	daemons := r.children(node, ".")
	Check(r.servers[node].Process.Signal(syscall.SIGSTOP)) // or it would start them again
	for _, id := range daemons {
		Check(syscall.Kill(Must(strconv.Atoi(id)), syscall.SIGKILL))
	}
	Stop(r.servers[node], syscall.SIGKILL)
	for _, id := range daemons {
		r.await("a daemon's end", func() bool {
			_, err := os.Stat("/proc/" + id)
			return err != nil
		})
	}
}

func (r *Railgun) children(node int, name string) []string {
	ids, _ := exec.Command("pgrep", "-P", fmt.Sprint(r.servers[node].Process.Pid), name).Output()
	return strings.Fields(string(ids))
}

func (r *Railgun) awaitHealth() {
	if r.Nodes > 1 {
		r.Ask("cluster status --wait")
	}
	for node := range r.Nodes {
		r.daemons[node] = r.children(node, ".")
	}
}

// A node starts a crashed daemon again, so clients may notice nothing.
func (r *Railgun) checkDaemons() {
	for node, ids := range r.daemons {
		now := r.children(node, ".")
		if slices.ContainsFunc(ids, func(id string) bool { return !slices.Contains(now, id) }) {
			r.fail(fmt.Sprint("a daemon has ended on node ", node))
		}
	}
}

func (r *Railgun) await(what string, holds func() bool) {
	if !Until(StartLimit, holds) {
		r.fail("waited in vain for " + what)
	}
}

func (r *Railgun) fail(why string) {
	r.saveLogs()
	panic(r.Logs + ": " + why)
}

func (r *Railgun) saveLogs() {
	for node := range r.Nodes {
		// A node that has not started has no logs.
		_ = os.CopyFS(fmt.Sprint(r.Logs, "-", node), os.DirFS(r.Dir(node)+"/log"))
	}
}

func (r *Railgun) Ask(words string) (answer string) {
	r.await(words, func() bool {
		output, err := r.adminctl(0, words).Output()
		answer = string(output)
		return err == nil
	})
	return answer
}

func (r *Railgun) adminctl(node int, words string) *exec.Cmd {
	command := exec.Command(r.programs+"/adminctl", "--dir", r.Dir(node), "--timeout", "60s")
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
