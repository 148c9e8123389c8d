# How the tests are built and run. HACKING.md says when to use which target.
.PHONY: test-bins replay-bins sim-bins runner-bins check check-all check-long test quick unit system replay unsanitized storms sim search life mesh plan \
        laws order beside-kafka beside-nats beside-rabbit kills damage partitions kafka-storms kafka-txn-storms jetstream-storms amqp-storms planted store caches fuzz fuzz-bins docs compat lint

UNIT_DIRS := $(patsubst %/,%,$(sort $(dir $(wildcard tests/unit/*/*_test.c tests/unit/*/*/*_test.c tests/unit/*/*/*/*_test.c))))
UNIT_BINS := $(UNIT_DIRS:%=$(B)/%/test)
SYSTEM_BIN := $(B)/tests/system/system
FUZZ_SRC  := $(wildcard tests/fuzz/*_fuzz.c)
FUZZ_BINS := $(FUZZ_SRC:tests/fuzz/%.c=$(B)/fuzz/%)
REPLAY_BINS := $(FUZZ_SRC:tests/fuzz/%.c=$(B)/tests/fuzz/%)
SIM_BINS := $(B)/tests/sim/sim $(B)/tests/sim/search $(B)/tests/sim/life/life $(B)/tests/sim/mesh/mesh $(B)/tests/sim/plan/plan
test-bins: $(UNIT_BINS) $(SYSTEM_BIN) replay-bins sim-bins runner-bins $(B)/tests/stalls.so
runner-bins: $(B)/tests/lib/samples/samples
replay-bins: $(REPLAY_BINS)
sim-bins: $(SIM_BINS)

LINK_TEST := $(CC) $(FAST_LINKER) $(LDFLAGS_ALL)

# One program for each folder of tests/unit, so that no folder can depend on another.
TEST_LIB := $(call objects,tests/lib)
# Tests of a daemon's module (tests/unit/logd/consumers) are linked with the daemon. Fakes may
# replace its functions.
unit_daemon = $(firstword $(subst /, ,$(1)))
unit_own = $(if $(wildcard $(unit_daemon)/$(unit_daemon).c),$(call archive,$(unit_daemon)))$(if $(filter sim,$(1)),$(B)/lib/tests_sim.a)

# Tests compile much faster without optimisation. But those that compare with a model need it.
TEST_FLAGS := -O0 -U_FORTIFY_SOURCE
$(foreach d,common/store routerd frontd/topics/routes logd/group,$(B)/tests/unit/$(d)/%.o): private TEST_FLAGS := -O1
$(B)/tests/unit/%.o $(B)/tests/system/%.o: private CFLAGS_ALL += $(TEST_FLAGS)

define unit_rule
$(B)/tests/unit/$(1)/test: $(call objects,tests/unit/$(1)) $(TEST_LIB) $(call unit_own,$(1)) $(call stand_on,$(1))
	@mkdir -p $$(@D)
	$$(call say,link,$$@)
	$(Q)$(LINK_TEST) -Wl,--allow-multiple-definition -o $$@ $$(filter %.o,$$^) $(call unit_own,$(1)) $(call stand_on,$(1)) -lcheck -lsubunit -lrt $(LIBS)
endef
$(foreach d,$(UNIT_DIRS:tests/unit/%=%),$(eval $(call unit_rule,$(d))))
$(foreach d,responses routers switch,$(B)/tests/unit/frontd/topics/$(d)/test): $(call objects,tests/unit/frontd/fakes)

$(B)/tests/lib/samples/samples: %: %.o $(TEST_LIB) $(call archive,common/base)
	$(call say,link,$@)
	$(Q)$(LINK_TEST) -o $@ $^ -lcheck -lsubunit -lrt -lpthread -lm

$(B)/tests/system/system: $(call objects,tests/system/*) $(TEST_LIB) $(COMMON_LIBS) | $(B)/tests/machine.so
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(LINK_TEST) -o $@ $(filter %.o,$^) $(COMMON_LIBS) -lcheck -lsubunit -lrt $(LIBS)
# Daemons of system tests load it, so that the test can set their clocks and slow down their disks.
$(B)/tests/machine.so: tests/machine/daemon.c tests/machine/daemon.h
$(B)/tests/stalls.so: tests/machine/stalls.c
$(B)/tests/injector.so: tests/order/injector.c common/bus/head.h
$(B)/tests/machine.so $(B)/tests/stalls.so $(B)/tests/injector.so:
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(CC) $(STANDARD) -D_GNU_SOURCE -I. $(WARN) -O1 -g -shared -fPIC -o $@ $<

# The simulator of common/raft. One seed determines all that happens in a run (tests/sim/sim.h).
$(B)/tests/sim/sim: $(call objects,tests/sim) $(B)/examples/raft/check.o $(call archive,common/raft) $(call archive,common/base)
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(LINK_TEST) -o $@ $(filter %.o,$^) $(call archive,common/raft) $(call archive,common/base) -lisal -lpthread -lm

# The simulator without its main function, for tests/unit/sim, which tests its checker.
$(B)/lib/tests_sim.a: $(filter-out %/main.o,$(call objects,tests/sim)) $(B)/examples/raft/check.o
	@mkdir -p $(@D)
	@rm -f $@
	$(Q)ar rcs $@ $^

# The search through all small states of common/raft (tests/sim/bfs/search.c).
$(B)/tests/sim/search: $(call objects,tests/sim/bfs) $(B)/examples/raft/check.o $(call archive,common/raft) $(call archive,common/base)
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(LINK_TEST) -o $@ $(filter %.o,$^) $(call archive,common/raft) $(call archive,common/base) -lisal -lpthread -lm

# The life of a stream: its replicas run common/raft (tests/sim/life/life.h).
$(B)/tests/sim/life/life: $(call objects,tests/sim/life) $(call archive,common/raft) $(call archive,common/base)
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(LINK_TEST) -o $@ $(filter %.o,$^) $(call archive,common/raft) $(call archive,common/base) -lisal -lpthread -lm

# Many nodes that run common/mesh while some hang (tests/sim/mesh/main.c).
$(B)/tests/sim/mesh/mesh: $(call objects,tests/sim/mesh) $(B)/tests/unit/common/mesh/world.o $(call archive,common/mesh) $(call archive,common/base)
	$(call say,link,$@)
	$(Q)$(LINK_TEST) -o $@ $^ -lpthread -lm

# A large cluster that raftd/leader heals and balances (tests/sim/plan/main.c).
$(B)/tests/sim/plan/plan: $(call objects,tests/sim/plan) $(call archive,raftd) $(call archive,common/wire) $(call archive,common/base)
	$(call say,link,$@)
	$(Q)$(LINK_TEST) -o $@ $^ -lprotobuf-c -lisal -lpthread -lm

# Fuzz targets are linked with all of common, but with no daemon, except for those that test a module
# of one. Each is built twice: with libFuzzer (BUILD=fuzz), and in every build to replay its corpus.
$(B)/tests/fuzz/jetstream_fuzz $(B)/fuzz/jetstream_fuzz: $(call archive,frontd)
$(B)/tests/fuzz/matcher_fuzz $(B)/fuzz/matcher_fuzz: $(call archive,routerd)
$(B)/tests/fuzz/store_fuzz $(B)/fuzz/store_fuzz: $(call archive,tierd)
$(foreach t,copied_group copied_ids summary timer txn,$(B)/tests/fuzz/$(t)_fuzz $(B)/fuzz/$(t)_fuzz): $(call archive,logd)
$(foreach t,raft raft_packet,$(B)/tests/fuzz/$(t)_fuzz $(B)/fuzz/$(t)_fuzz): $(call objects,examples/raft)
$(B)/tests/fuzz/nats_source_fuzz $(B)/fuzz/nats_source_fuzz: $(B)/copier/nats/login.o $(B)/copier/nats/api.o $(B)/copier/nats/relay.o $(B)/copier/remarks.o
$(B)/tests/fuzz/nats_source_fuzz $(B)/fuzz/nats_source_fuzz: LIBS += -lnats
$(B)/tests/fuzz/share_state_fuzz $(B)/fuzz/share_state_fuzz: $(B)/copier/kafka/share_state.o
$(B)/tests/fuzz/push_fuzz $(B)/fuzz/push_fuzz: $(call archive,pushd)
$(foreach t,amqp_input body creds http kafka_admin kafka nats oidc receipts schedule websocket,$(B)/tests/fuzz/$(t)_fuzz $(B)/fuzz/$(t)_fuzz): $(call archive,frontd)
$(B)/tests/fuzz/%: $(B)/tests/fuzz/%.o $(B)/tests/fuzz/lib/replay.o $(COMMON_LIBS)
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(LINK_TEST) -o $@ $(filter %.o,$^) $(filter %/frontd.a %/logd.a %/routerd.a %/tierd.a %/pushd.a,$^) $(COMMON_LIBS) $(LIBS)
$(B)/fuzz/%: $(B)/tests/fuzz/%.o $(COMMON_LIBS)
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(CC) $(LDFLAGS_fuzz) -o $@ $(filter %.o,$^) $(filter %/frontd.a %/logd.a %/routerd.a %/tierd.a %/pushd.a,$^) $(COMMON_LIBS) $(LIBS)

# --- targets for people ---
RUN    := python3 -B tests/lib/runner.py $(B)
CHOOSE := python3 -B tests/lib/choose.py
# The first seed of the long checks is new for each call of make, unless SEED or FIRST gives it.
FIRST  := $(or $(filter-out new,$(SEED)),$(shell shuf -i 2-999999999 -n 1))
# $(call for_seeds,COUNT) COMMAND $(done) runs a command with SEEDS seeds, or else with COUNT.
for_seeds = for SEED in $$(seq $(FIRST) $$(($(FIRST) + $(or $(SEEDS),$(1)) - 1))); do export SEED; echo "SEED=$$SEED";
done      = || exit 1; done
# Without root, a user namespace lets the storms cut links and mount disks.
AS_ROOT = $(shell [ "$$(id -u)" = 0 ] || ! unshare -r true 2> /dev/null || echo unshare -r)
# Cluster ports are open on all addresses, so give them a network that has only loopback.
APART = PATH="$$PATH:/usr/sbin" $(AS_ROOT) unshare --net sh -c 'ip link set lo up && exec "$$@"' sh
check: ## install what is missing, build, run the unit tests and real daemons for each subject; SANITIZE=1: the quick ones with ASan and UBSan
	@sh tests/lib/deps.sh check
	@targets=$$($(CHOOSE) targets $(B) check) && $(BUILD_NOW) $$targets
	@$(if $(SANITIZE),targets=$$($(CHOOSE) targets build/asan sanitized) && $(BUILD_NOW) BUILD=asan $$targets)
	@$(RUN) check
check-all: ## the same with every test, also with browsers, proxies and all clients; BUILD=asan: with ASan and UBSan
	@sh tests/lib/deps.sh check-all
	@$(BUILD_NOW) all test-bins sdk-bins
	@$(RUN) all
check-long: ## for many hours, with new seeds: all that CI leaves out; PART=name: one part of tests/lib/long.sh
	@sh tests/lib/deps.sh ci
	@FIRST=$(FIRST) bash tests/lib/long.sh $(PART)
test: ## run the tests of a room, file or page, or by a part of their names: T=logd/group; SEED=n or new; TLS=1: with encrypted clients; STALLS=1: daemons stall at random
	@sh tests/lib/deps.sh check
	@needs=$$($(CHOOSE) needs $(T)) && { [ $$needs = check ] || sh tests/lib/deps.sh $$needs; }
	@targets=$$($(CHOOSE) targets $(B) $(or $(T),$(error say which tests, such as T=logd/group))) && $(BUILD_NOW) $$targets $(if $(STALLS),$(B)/tests/stalls.so)
	@$(if $(STALLS),LD_PRELOAD=$(abspath $(B))/tests/stalls.so) $(RUN) $(T)
quick: ## lint the files that `git diff HEAD` shows, and run the short tests nearest to them
	@sh tests/lib/deps.sh lint
	@$(BUILD_NOW) -s $(PB_HDR) && LINT_ONLY=changed sh tests/lint/lint.sh $(B) $(GEN)
	@words=$$($(CHOOSE) changed) && if [ -z "$$words" ]; then echo 'no test was run'; else \
	    $(MAKE) --no-print-directory test QUICK=1 STALLS=$(if $(filter %san,$(BUILD)),,1) T="$$words"; fi
unit: ## the unit tests alone
	@$(BUILD_NOW) $(UNIT_BINS) && $(RUN) unit
system: ## the system tests alone (real daemons, killed and restarted); TLS=1: with encrypted clients that have a token
	@$(BUILD_NOW) all $(SYSTEM_BIN) && $(RUN) system
replay: ## the corpora of the fuzz targets
	@$(BUILD_NOW) $(REPLAY_BINS) && $(RUN) replay
unsanitized: ## in full what BUILD=asan shortens: simulations, limits of memory
	@$(BUILD_NOW) $$($(CHOOSE) targets $(B) sim unsanitized) && $(RUN) sim unsanitized
storms: ## the storms of three nodes, one after the other: together they would starve all other work
	@$(BUILD_NOW) all $(SYSTEM_BIN) sdk-bins && export TEST_JOBS=1 && $(RUN) system/faults/partition sdk/mirrors
sim: ## simulate SEEDS (1000) clusters of the consensus core, and play its scripts; SEED=n replays one, SIM_ARGS=--trace tells
	@$(BUILD_NOW) $(SIM_BINS)
	@$(if $(SEED),$(B)/tests/sim/sim --seed $(SEED) $(SIM_ARGS),$(B)/tests/sim/sim --scripts tests/sim/scripts && \
	    $(B)/tests/sim/sim --file tests/sim/seeds.txt --first $(FIRST) --seeds $(or $(SEEDS),1000) $(SIM_ARGS))
search: ## search all small states of the consensus core (STATES, 1000000)
	@$(BUILD_NOW) BUILD=release build/release/tests/sim/search
	@build/release/tests/sim/search --states $(or $(STATES),1000000)
life: ## simulate the life of a stream: SEEDS (200) runs; SEED=n tells one; BROKEN=all breaks each rule, which a seed must find
	@$(BUILD_NOW) BUILD=release build/release/tests/sim/life/life
	@build/release/tests/sim/life/life $(if $(BROKEN),--plant $(BROKEN)) $(if $(SEED),--seed $(SEED) --trace,--first $(if $(BROKEN),1,$(FIRST)) --seeds $(or $(SEEDS),$(if $(BROKEN),5000,200)))
mesh: ## simulate the mesh: NODES (1000) nodes for SECONDS (10), of which two begin to hang each second; SEED=n
	@$(BUILD_NOW) BUILD=release build/release/tests/sim/mesh/mesh
	@echo SEED=$(FIRST); build/release/tests/sim/mesh/mesh $(or $(NODES),1000) $(or $(SECONDS),10) $(FIRST)
plan: ## simulate healing and balancing: NODES (200) with STREAMS (100000) fail, flap, fill and join for HOURS (168); SEED=n
	@$(BUILD_NOW) BUILD=release build/release/tests/sim/plan/plan
	@echo SEED=$(FIRST); build/release/tests/sim/plan/plan $(or $(NODES),200) $(or $(STREAMS),100000) $(or $(HOURS),168) $(FIRST)
laws: ## check eight laws with drawn settings on real daemons; MINUTES=n: with new seeds; also ROUND, STREAM, MAINTENANCE, TURNS, TRACE=1, KEEP_GOING=1, BIN=folder, EARLIER=release
	@sh tests/lib/deps.sh check && sh tests/lib/deps.sh sdk
	@$(EARLIER:%=tests/compat/lib/build.sh %)
	@$(BUILD_NOW) $(if $(BIN),,all) sdk-bins $(B)/tests/machine.so
	@PYTHONPATH=tests /usr/bin/python3 -Bm laws $(or $(BIN),$(B)/bin) $(B)/tests/machine.so \
	    --seed=$(if $(MINUTES)$(SEED),$(FIRST),1) --minutes=$(or $(MINUTES),0) --round=$(ROUND) --stream=$(STREAM) \
	    $(TEST_JOBS:%=--jobs=%) $(EARLIER:%=--earlier=build/compat/%/bin) $(if $(TRACE),--trace) $(if $(KEEP_GOING),--keep-going)
order: ## try each operation with one fault at each of its messages between daemons; ONLY=purge/far/cut: those trials; SAMPLE=n operations; also NODES=1 or 3, SEED, TRACE=1, BIN=folder
	@sh tests/lib/deps.sh check
	@$(BUILD_NOW) $(if $(BIN),,all) $(B)/tests/injector.so
	@PYTHONPATH=tests /usr/bin/python3 -Bm order $(or $(BIN),$(B)/bin) $(B)/tests/injector.so --only='$(ONLY)' \
	    $(NODES:%=--nodes=%) $(SAMPLE:%=--sample=%) $(if $(SEED),--seed=$(FIRST)) $(TEST_JOBS:%=--jobs=%) $(if $(TRACE),--trace)
beside-kafka: ## give the same drawn operations to Apache Kafka and to Railgun; MINUTES=n: with new seeds; also NODES, ROUND, STORY, PERCENT, TRACE=1, KEEP_GOING=1, BIN=folder
	@$(if $(BIN),,sh tests/lib/deps.sh check && $(BUILD_NOW) all)
	@bash tests/beside_kafka/run.sh $(or $(BIN),$(B)/bin) $(if $(MINUTES)$(SEED),$(FIRST),1) $(or $(MINUTES),0)
beside-nats: ## the same with nats-server; MINUTES=n: with new seeds; also NODES, STORY, TRACE=1, BIN=folder, NATS_SERVER=program
	@$(if $(BIN),,sh tests/lib/deps.sh check && $(BUILD_NOW) all)
	@bash tests/beside_nats/run.sh $(or $(BIN),$(B)/bin) $(if $(MINUTES)$(SEED),$(FIRST),1) $(or $(MINUTES),0)
beside-rabbit: ## the same with RabbitMQ (needs micromamba); MINUTES=n: with new seeds; also NODES, STORY, FAULT, TRACE=1, BIN=folder
	@$(if $(BIN),,sh tests/lib/deps.sh check && $(BUILD_NOW) all)
	@bash tests/beside_rabbit/run.sh $(or $(BIN),$(B)/bin) $(if $(MINUTES)$(SEED),$(FIRST),1) $(or $(MINUTES),0)
kills: ## kill the leader of a stream with three replicas KILLS (1000) times while it is used, and show how long programs wait
	@$(BUILD_NOW) all $(SYSTEM_BIN)
	@: > $(B)/kills.log
	@for i in $$(seq $(or $(KILLS),1000) -200 1); do \
	    KILLS=$$((i < 200 ? i : 200)) CK_TIMEOUT_MULTIPLIER=10 $(APART) $(SYSTEM_BIN) survives_killed_leaders 2>> $(B)/kills.log || exit 1; done
	@awk '/^pause:/ { print $$2 }' $(B)/kills.log | sort -n | awk '{ ms[NR] = $$1 } END { \
	    print NR " kills; pause in ms: p50 " ms[int((NR + 1) / 2)] ", p99 " ms[int(NR * .99 + .99)] ", longest " ms[NR] }'
damage: ## flip a bit in each file of a node, cut it short, zero its end and delete it, alone and on one node of three: SEEDS (2) times
	@$(BUILD_NOW) all $(SYSTEM_BIN)
	@$(call for_seeds,2) seq 0 3 | xargs -P 4 -I % env DAMAGE_KIND=% DAMAGE_COUNT=0 CK_TIMEOUT_MULTIPLIER=7 \
	        $(APART) $(SYSTEM_BIN) any_damaged_file $(done)
partitions: ## let links, daemons, disks and clocks of three nodes fail while programs and an operator use them: SEEDS (20) times four storms
	@$(BUILD_NOW) all $(SYSTEM_BIN)
	@$(call for_seeds,20) PARTITION_FAULTS=16 PARTITION_LONG_FAULTS=5 CK_TIMEOUT_MULTIPLIER=10 \
	        PATH=$$PATH:/usr/sbin $(AS_ROOT) $(SYSTEM_BIN) streams_survive_failing $(done)
kafka-storms: ## let three nodes fail, restart and grow under Kafka's producers and groups: SEEDS (5) times FAULTS (30) faults
	@$(BUILD_NOW) all
	@$(call for_seeds,5) KAFKA_FAULTS=$(or $(FAULTS),30) \
	        /usr/bin/python3 -B tests/gateways/kafka_storm_test.py $(B) $(done)
amqp-storms: ## the same under AMQP's publishers, consumers, bindings and dead letters
	@$(BUILD_NOW) all
	@$(call for_seeds,5) AMQP_FAULTS=$(or $(FAULTS),30) \
	        /usr/bin/python3 -B tests/gateways/amqp_storm_test.py $(B) $(done)
jetstream-storms: ## the same under JetStream's publishers and consumers
	@$(BUILD_NOW) all
	@$(call for_seeds,5) JETSTREAM_FAULTS=$(or $(FAULTS),30) \
	        /usr/bin/python3 -B tests/gateways/jetstream_storm_test.py $(B) $(done)
kafka-txn-storms: ## let nodes and workers fail, and requests come late, under Kafka's transactions: SEEDS (3) times FAULTS (18) faults
	@$(BUILD_NOW) all
	@$(call for_seeds,3) /usr/bin/python3 -B tests/gateways/kafka_txn_storm_test.py $(B) \
	        $(or $(FAULTS),18) $(done)
kafka-frameworks: ## kill nodes, Kafka Streams, Connect and Flink, and check their results (needs Java): SEEDS (1) times FAULTS (12) kills
	@$(BUILD_NOW) all
	@$(call for_seeds,1) /usr/bin/python3 -B tests/gateways/kafka_frameworks.py $(B) \
	        $(or $(FAULTS),12) $(done)
.PHONY: kafka-move
kafka-move: ## follow the manual's move from a real Kafka, and try each kind of login (needs Java); T=word: some tests
	@sh tests/lib/deps.sh check && $(BUILD_NOW) LIBRDKAFKA=bundled programs
	@jars=$$(sh tests/lib/jars.sh kafka) && KAFKA_JARS=$$jars /usr/bin/python3 -B tests/gateways/kafka_move.py $(B) $(T)
.PHONY: amqp-frameworks amqp-move
amqp-frameworks: ## kill nodes under Celery, Spring AMQP, NestJS and Symfony: SEEDS (1) times FAULTS (6) kills; T=spring: only that
	@sh tests/lib/deps.sh frameworks && $(BUILD_NOW) programs
	@$(call for_seeds,1) /usr/bin/python3 -B tests/gateways/amqp_frameworks.py $(B) \
	        $(or $(FAULTS),6) $(T) $(done)
	@$(if $(T),true,/usr/bin/python3 -B tests/gateways/amqp_recovery.py $(B))
amqp-move: ## follow the manual's move from a real RabbitMQ, while Celery works (needs micromamba)
	@sh tests/lib/deps.sh check && $(BUILD_NOW) programs
	@/usr/bin/python3 -B tests/gateways/amqp_move.py $(B)
JUDGED := laws order beside_kafka beside_nats beside_rabbit
LISTS  ?= $(filter-out $(NOT_LISTS),$(basename $(notdir $(sort $(wildcard tests/planted/*.txt)))))
planted: ## plant each known bug and let the tests find it (LISTS=history: only of that list; PLANTED=n,m: only those)
	@$(BUILD_NOW) all $(B)/tests/machine.so $(B)/tests/injector.so $(if $(filter-out $(JUDGED),$(LISTS)),$(SYSTEM_BIN) $(UNIT_BINS) $(B)/tests/sim/sim $(B)/sdk/python)
	@BUG=$(PLANTED) PLANT_CC="$(CC) $(subst ",\",$(CFLAGS_ALL))" PLANT_LINK="$(LINK_TEST)" \
	    PLANT_LIBRARIES="-Wl,--allow-multiple-definition $(COMMON_LIBS) -lcheck -lsubunit -lrt $(LIBS)" \
	    python3 tests/planted/planted.py '$(LISTS)' $(B)
store: ## test tierd, drills and restores with a real object store: SeaweedFS (weed), or S3=s3://BUCKET/PREFIX?endpoint=URL
	@$(BUILD_NOW) all $(SYSTEM_BIN) $(B)/tests/unit/tierd/store/test
	@sh tests/store/run.sh $(B)
caches: ## test tierd with real caches: redis-server, with and without TLS, and memcached
	@sh tests/lib/deps.sh caches
	@$(BUILD_NOW) $(B)/tests/unit/tierd/cache/test
	@unshare --map-root-user --net sh tests/store/caches.sh $(B)
fuzz: ## run each fuzz target for FUZZ_SECONDS (60) with libFuzzer
	@sh tests/lib/deps.sh fuzz
	@$(BUILD_NOW) BUILD=fuzz fuzz-bins
	@$(MAKE) --no-print-directory -j$(JOBS) --keep-going --output-sync FIRST=$(FIRST) $(FUZZ_SRC:tests/fuzz/%_fuzz.c=fuzz-run-%)
fuzz-run-%:
	@mkdir -p build/fuzz/found/$*_fuzz && echo "== $*_fuzz"
	@build/fuzz/fuzz/$*_fuzz -seed=$(FIRST) -max_total_time=$(FUZZ_SECONDS) -rss_limit_mb=512 -timeout=5 -print_final_stats=1 \
	    -artifact_prefix=build/fuzz/$*- build/fuzz/found/$*_fuzz tests/fuzz/corpus/$*
fuzz-bins: $(FUZZ_BINS)
FUZZ_SECONDS ?= 60
docs: ## run the commands of the README, docs/use and docs/operate
	@$(BUILD_NOW) all && $(RUN) docs
compat: ## what users of earlier releases have: data, programs, scripts (tests/compat); also installs and uninstalls
	@sh tests/lib/deps.sh check-all
	@bash tests/compat/run.sh
lint: ## layers, headers, symbols, house rules, clang-format, clang-tidy, cppcheck, unused functions
	@sh tests/lib/deps.sh lint
	@$(BUILD_NOW) all sdk/js/dist/node.js
	@sh tests/lint/lint.sh $(B) $(GEN)
