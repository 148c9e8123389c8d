package judge

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"
)

const StartLimit = 2 * time.Minute

// A Site is where a cluster runs. Each node has 200 ports, and the first one serves clients.
type Site struct {
	Nodes, FirstPort       int
	Protocol, Folder, Logs string
}

func (s Site) Port(node int) int   { return s.FirstPort + 200*node }
func (s Site) Dir(node int) string { return fmt.Sprint(s.Folder, "/", node) }

func (s Site) URLs() (urls []string) {
	for node := range s.Nodes {
		urls = append(urls, fmt.Sprint(s.Protocol, "://127.0.0.1:", s.Port(node)))
	}
	return urls
}

// Launch starts a server that ends with this program. Linux shares the processors among
// sessions, so the server gets its own.
func (s Site) Launch(node int, server *exec.Cmd) *exec.Cmd {
	path := fmt.Sprint(s.Logs, "-", node, ".log")
	log := Must(os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
	defer log.Close()
	server.Stdout, server.Stderr = log, log
	server.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGTERM}
	Check(server.Start())
	return server
}

func Stop(server *exec.Cmd, signal syscall.Signal) {
	Check(server.Process.Signal(signal))
	defer time.AfterFunc(StartLimit, func() { _ = server.Process.Kill() }).Stop()
	_ = server.Wait() // it reports the signal
}
