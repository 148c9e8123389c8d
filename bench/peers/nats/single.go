// The work of bench/load with JetStream: each client has a connection and a goroutine, and handles
// one record at a time.
package main

import (
	"fmt"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	warmingUp = iota
	measuring
	ended
)

var (
	phase      int32
	warmUp     = 250 * time.Millisecond
	exhausted  = make(chan bool) // closed when the workers have taken all records
	zero       = time.Now()
	beganNs    = int64(math.MaxInt64) // after zero
	endedNs    = int64(math.MaxInt64)
	lock       sync.Mutex
	isOverload bool // a count of 0 is a result
	latencies  []float64
)

func isRunning() bool {
	return atomic.LoadInt32(&phase) != ended
}

func addLatency(since time.Time) {
	us := float64(time.Since(since).Nanoseconds()) / 1000
	lock.Lock()
	latencies = append(latencies, us)
	lock.Unlock()
}

func note(began time.Time) {
	if atomic.LoadInt32(&phase) == measuring {
		addLatency(began)
	}
}

// noteDue counts a record if it was due in the measured time, however late it comes.
func noteDue(due int64) {
	if due >= atomic.LoadInt64(&beganNs) && due < atomic.LoadInt64(&endedNs) {
		addLatency(zero.Add(time.Duration(due)))
	}
}

func cpuSeconds() float64 {
	var usage syscall.Rusage
	must(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

// measure runs the clients, and prints the same marks as bench/load/load.c.
func measure(runs []func(), out *result) {
	var all sync.WaitGroup
	for _, run := range runs {
		all.Add(1)
		go func(run func()) {
			defer all.Done()
			run()
		}(run)
	}
	time.Sleep(warmUp)
	start, cpu := time.Now(), cpuSeconds()
	atomic.StoreInt64(&beganNs, int64(time.Since(zero)))
	atomic.StoreInt32(&phase, measuring)
	fmt.Println("begin")
	select {
	case <-time.After(time.Duration(*seconds * *longer * 1e9)):
	case <-exhausted:
	}
	atomic.StoreInt32(&phase, ended)
	atomic.StoreInt64(&endedNs, int64(time.Since(zero)))
	out.Seconds, out.ClientCPU = time.Since(start).Seconds(), cpuSeconds()-cpu
	fmt.Println("end")
	all.Wait()
	lock.Lock()
	defer lock.Unlock()
	out.Count = len(latencies)
	out.P50, out.P99 = percentile(latencies, 0.5), percentile(latencies, 0.99)
	if out.Count == 0 && !isOverload {
		must(fmt.Errorf("no record was handled in time"))
	}
}

func writers(out *result) {
	runs := make([]func(), *clients)
	for i := range runs {
		js, payload := jetStream(connect(*url)), payloadOf(0)
		runs[i] = func() {
			for isRunning() {
				began := time.Now()
				_, err := js.Publish(*stream, payload)
				must(err)
				note(began)
			}
		}
	}
	measure(runs, out)
}

func workers(out *result) {
	store(*amount)
	// A server that syncs each record stores only few in time, so none are spent on warming up.
	if *amount < 5000 {
		warmUp = 0
	}
	seen := make([]int32, *amount)
	var total, duplicates int64
	runs := make([]func(), *clients)
	for i := range runs {
		member := join(connect(*url))
		runs[i] = func() {
			for isRunning() {
				began := time.Now()
				for _, m := range fetch(member, *ahead) {
					if !atomic.CompareAndSwapInt32(&seen[numberIn(m)], 0, 1) {
						atomic.AddInt64(&duplicates, 1)
					}
					must(m.AckSync())
					note(began)
					began = time.Now()
					if atomic.AddInt64(&total, 1) == int64(*amount) {
						close(exhausted)
					}
				}
			}
		}
	}
	measure(runs, out)
	out.Duplicates = int(duplicates)
}

// publishOnSchedule sleeps in the kernel, because Go's timers may be a millisecond late. Each
// payload has the time at which it was due.
func publishOnSchedule(js nats.JetStreamContext, missing *int64) {
	runtime.LockOSThread()
	syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, 1, 0)
	interval := time.Second / time.Duration(*amount)
	for due := time.Since(zero); int64(due) < atomic.LoadInt64(&endedNs); due += interval {
		for left := due - time.Since(zero); left > 0; left = due - time.Since(zero) {
			pause := syscall.NsecToTimespec(left.Nanoseconds())
			_ = syscall.Nanosleep(&pause, nil) // the loop sleeps again after a signal
		}
		atomic.AddInt64(missing, 1)
		publishAsync(js, uint64(due))
	}
	flush(js)
	for ms := 0; ms < 30000 && atomic.LoadInt64(missing) > 0; ms++ {
		time.Sleep(time.Millisecond)
	}
}

func tail(out *result) {
	runtime.GOMAXPROCS(runtime.NumCPU() + 1) // the publisher keeps one while it sleeps
	var missing, outOfOrder int64
	var last uint64
	_, err := jetStream(connect(*url)).Subscribe(*stream, func(m *nats.Msg) {
		noteDue(int64(numberIn(m)))
		if numberIn(m) <= last {
			atomic.AddInt64(&outOfOrder, 1)
		}
		last = numberIn(m)
		must(m.Ack())
		atomic.AddInt64(&missing, -1)
	}, nats.Durable("tail"), nats.ManualAck(), nats.MaxAckPending(20000))
	must(err)
	js := jetStream(connect(*url))
	measure([]func(){func() { publishOnSchedule(js, &missing) }}, out)
	out.Lost, out.OutOfOrder = int(atomic.LoadInt64(&missing)), int(atomic.LoadInt64(&outOfOrder))
}
