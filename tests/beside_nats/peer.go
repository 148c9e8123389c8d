package main

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// peer is the cluster of nats-server.
type peer struct {
	site
	servers []*exec.Cmd
}

func newPeer(at site) *peer { return &peer{at, make([]*exec.Cmd, at.nodes)} }

func (p *peer) start() {
	for node := range p.nodes {
		p.up(node)
	}
	p.awaitHealth()
}

// restart never kills, because nats-server would forget its newest acknowledgements.
func (p *peer) restart(nodes []int, _ bool) {
	together(nodes, func(node int) { stop(p.servers[node], syscall.SIGTERM) })
	together(nodes, p.up)
	p.awaitHealth()
}

func (p *peer) close() {
	together(p.servers, func(server *exec.Cmd) { stop(server, syscall.SIGKILL) })
	check(os.RemoveAll(p.folder))
}

func (p *peer) up(node int) {
	words := fmt.Sprintf("-js -a 127.0.0.1 -n n%d -p %d -m %d", node, p.port(node), p.port(node)+1)
	if p.nodes > 1 {
		var routes []string
		for other := range p.nodes {
			routes = append(routes, fmt.Sprint("nats://127.0.0.1:", p.port(other)+2))
		}
		words += fmt.Sprintf(" --cluster_name peer --cluster %s --routes %s", routes[node],
			strings.Join(routes, ","))
	}
	command := exec.Command(natsServer, append(strings.Fields(words), "-sd", p.dir(node))...)
	p.servers[node] = p.launch(node, command)
}

func (p *peer) awaitHealth() {
	web := http.Client{Timeout: 5 * time.Second}
	for node := range p.nodes {
		until(startLimit, func() bool {
			answer, err := web.Get(fmt.Sprintf("http://127.0.0.1:%d/healthz", p.port(node)+1))
			return err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusOK
		})
	}
}
