# The benchmarks, which measure Railgun beside its peers in one run.
.PHONY: bench bench-manual bench-start bench-cluster bench-kafka bench-rabbit bench-scale bench-nodes bench-moves bench-raft bench-tools

BENCH    := /usr/bin/python3 -B bench/bench.py
BENCH_CC  = $(CC) $(STANDARD) -D_GNU_SOURCE -O2 -g -Wall -Wextra -I. $(filter %.c,$^) -o $@

bench: ## measure one node beside NATS, Valkey and Mosquitto, then run bench-rabbit and bench-start; BENCH_ARGS=--help lists the options
	@sh tests/lib/deps.sh bench
	@$(BUILD_NOW) BUILD=release all bench-tools
	@$(BENCH) $(BENCH_ARGS)
	@$(if $(BENCH_ARGS),,python3 -B bench/beside_rabbit.py)
	@$(if $(BENCH_ARGS),,python3 -B bench/startup.py)

# Each part has its own process, and a part that fails does not stop the others.
bench-manual: PARTS = start nats rabbit-1 rabbit-3 kafka-1 kafka-3
bench-manual: ## measure the figures of the manual and the README, and write them there; PARTS=kafka-3 repeats one part
	@command -v go > /dev/null || sh tests/lib/deps.sh bench
	@$(if $(PARTS),$(BUILD_NOW) BUILD=release programs build/release/bench/nats)
	@for part in $(PARTS); do python3 -B bench/for_manual.py $$part $(BENCH_ARGS) || echo "$$part has failed" >&2; done
	@python3 -B bench/pages.py

bench-start: ## measure time, memory and disk to start, beside nats-server and Kafka; BIN=folder
	@$(if $(BIN),,$(BUILD_NOW) BUILD=release programs)
	@python3 -B bench/startup.py $(if $(BIN),--bin $(BIN)) $(BENCH_ARGS)

bench-cluster: ## measure three nodes beside NATS and RabbitMQ, all on this machine
	@sh tests/lib/deps.sh bench
	@$(BUILD_NOW) BUILD=release all bench-tools
	@$(BENCH) --cluster $(BENCH_ARGS)

bench-kafka: ## measure beside Apache Kafka, with its own load tools; BENCH_ARGS=--help; BIN=folder
	@$(if $(BIN),,$(BUILD_NOW) BUILD=release programs)
	@python3 -B bench/beside_kafka.py $(if $(BIN),--bin $(BIN)) $(BENCH_ARGS)

bench-rabbit: ## measure beside RabbitMQ, with its own PerfTest; BENCH_ARGS=--help; BIN=folder
	@$(if $(BIN),,$(BUILD_NOW) BUILD=release programs)
	@python3 -B bench/beside_rabbit.py $(if $(BIN),--bin $(BIN)) $(BENCH_ARGS)

bench-scale: ## measure what many streams, groups, clients and more cost; BENCH_ARGS=--help
	@sh tests/lib/deps.sh bench
	@$(BUILD_NOW) BUILD=release all
	@/usr/bin/python3 -B bench/scale.py $(BENCH_ARGS)

bench-nodes: ## measure 48 nodes on this machine, also while some fail; BENCH_ARGS=--help
	@$(BUILD_NOW) BUILD=release all
	@python3 -B bench/many_nodes.py $(BENCH_ARGS)

bench-moves: ## measure how fast a dead node is replaced, and publishers while three nodes become six
	@$(BUILD_NOW) BUILD=release all build/release/bench/load_railgun
	@python3 -B bench/moving_replicas.py $(BENCH_ARGS)

bench-raft: ## measure the consensus core, in memory, beside Debian's libraft
	@sh tests/lib/deps.sh bench
	@$(BUILD_NOW) BUILD=release $(addprefix build/release/bench/,raft_bench raft_idle libraft)
	@$(BENCH) --only raft

BENCH_ESTATE := $(addprefix $(B)/bench/estate_,railgun nats rabbitmq)
bench-tools: $(BENCH_ESTATE) $(B)/bench/delays
bench-tools: $(addprefix $(B)/bench/,load_railgun load_keys load_buckets load_http load_valkey bare_limits nats kafka redis mosquitto)

# Programs that use none of our internal code. libraft has functions with the same names as ours.
BENCH_ALONE := $(addprefix $(B)/bench/,load_railgun load_keys load_buckets load_http load_valkey bare_limits kafka redis mosquitto libraft)
BENCH_ALONE += $(BENCH_ESTATE) $(B)/bench/delays
BENCH_LOAD  := bench/load/load.c bench/load/load.h
$(B)/bench/load_railgun: bench/load/railgun.c $(BENCH_LOAD) $(B)/lib/librailgun.so
$(B)/bench/load_keys: bench/load/keys.c $(BENCH_LOAD) $(B)/lib/librailgun.so
$(B)/bench/load_buckets: bench/load/buckets.c $(BENCH_LOAD)
$(B)/bench/load_http: bench/load/http.c $(BENCH_LOAD)
$(B)/bench/load_valkey: bench/load/valkey.c $(BENCH_LOAD)
$(B)/bench/bare_limits: bench/bare_limits.c
$(B)/bench/kafka: bench/peers/kafka.c
$(B)/bench/redis: bench/peers/redis.c
$(B)/bench/mosquitto: bench/peers/mosquitto.c
$(B)/bench/libraft: bench/peers/libraft.c
$(BENCH_ESTATE): $(B)/bench/estate_%: bench/estate/%.c bench/estate/estate.c bench/estate/estate.h
$(B)/bench/estate_railgun: $(B)/lib/librailgun.so
$(B)/bench/delays: bench/estate/delays.c
BENCH_WITH_load_railgun := -Iclient -L$(B)/lib -Wl,-rpath,'$$ORIGIN/../lib' -lrailgun -lpthread -lm
BENCH_WITH_load_keys    := $(BENCH_WITH_load_railgun)
BENCH_WITH_load_buckets := -lnats -lpthread -lm
BENCH_WITH_load_http    := -lhttp_parser -lpthread -lm
BENCH_WITH_load_valkey  := -lhiredis -lpthread -lm
BENCH_WITH_bare_limits  := -lzmq -lpthread
BENCH_WITH_kafka        := -lrdkafka
BENCH_WITH_redis        := -lhiredis
BENCH_WITH_mosquitto    := -lmosquitto
BENCH_WITH_libraft      := -lraft
BENCH_WITH_delays       := -lnetfilter_queue -lnfnetlink -lpthread
BENCH_WITH_estate_railgun  := $(BENCH_WITH_load_railgun)
BENCH_WITH_estate_nats     := -lnats -lpthread
BENCH_WITH_estate_rabbitmq := -lrabbitmq -lpthread
$(BENCH_ALONE):
	@mkdir -p $(@D)
	$(call say,cc,$@)
	$(Q)$(BENCH_CC) $(BENCH_WITH_$(@F))

$(B)/bench/nats: $(wildcard bench/peers/nats/*.go) go.mod
	$(call say,go,$@)
	$(Q)sh tests/lib/go_build.sh $@ $(filter %.go,$^)

$(B)/bench/raft_%: $(B)/bench/peers/raft_%.o $(call archive,common/raft) $(call archive,common/base)
	$(call say,link,$@)
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $^ -lisal

# Measures the topic index: make BUILD=release build/release/bench/matcher_bench
$(B)/bench/matcher_bench: $(B)/bench/matcher_bench.o $(B)/tests/unit/routerd/bombs.o \
                          $(call archive,routerd) $(call archive,common/base)
	$(call say,link,$@)
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $^
