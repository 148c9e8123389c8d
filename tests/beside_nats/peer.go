package main

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	. "railgun/tests/lib/judge"
)

// peer is the cluster of nats-server.
type peer struct {
	Site
	servers []*exec.Cmd
}

func newPeer(at Site) *peer { return &peer{at, make([]*exec.Cmd, at.Nodes)} }

func (p *peer) Start() {
	for node := range p.Nodes {
		p.up(node)
	}
	p.awaitHealth()
}

// Restart never kills, because nats-server would forget its newest acknowledgements.
func (p *peer) Restart(nodes []int, _ bool) {
	Together(nodes, func(node int) { Stop(p.servers[node], syscall.SIGTERM) })
	Together(nodes, p.up)
	p.awaitHealth()
}

func (p *peer) Close() {
	Together(p.servers, func(server *exec.Cmd) { Stop(server, syscall.SIGKILL) })
	Check(os.RemoveAll(p.Folder))
}

func (p *peer) up(node int) {
	words := fmt.Sprintf("-js -a 127.0.0.1 -n n%d -p %d -m %d", node, p.Port(node), p.Port(node)+1)
	if p.Nodes > 1 {
		var routes []string
		for other := range p.Nodes {
			routes = append(routes, fmt.Sprint("nats://127.0.0.1:", p.Port(other)+2))
		}
		words += fmt.Sprintf(" --cluster_name peer --cluster %s --routes %s", routes[node],
			strings.Join(routes, ","))
	}
	command := exec.Command(natsServer, append(strings.Fields(words), "-sd", p.Dir(node))...)
	p.servers[node] = p.Launch(node, command)
}

func (p *peer) awaitHealth() {
	web := http.Client{Timeout: 5 * time.Second}
	for node := range p.Nodes {
		Until(StartLimit, func() bool {
			answer, err := web.Get(fmt.Sprintf("http://127.0.0.1:%d/healthz", p.Port(node)+1))
			return err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusOK
		})
	}
}
