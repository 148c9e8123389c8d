# Railgun. `make help` lists the targets. Each folder becomes a program or an archive. Its files are
# found by wildcard, their dependencies by -MMD. Each BUILD (debug, release, asan, tsan, fuzz) has
# its own folder in build/.
BUILD ?= debug
CC    := $(if $(filter fuzz,$(BUILD)),clang,$(if $(CC:cc=),$(CC),gcc))
# V=1 shows whole commands.
Q     := $(if $(V),,@)
say    = $(if $(V),,@printf '%-5s %s\n' '$(1)' '$(2)')
B     := build/$(BUILD)
GEN   := build/gen

VERSION := 0.2.0
PKGS    := libczmq libzmq libprotobuf-c libconfig
WARN := -Wall -Wextra -Werror -Wconversion -Wsign-conversion -Wshadow -Wcast-qual -Wswitch-enum -Wvla -Wformat=2 \
        -Wstrict-prototypes -Wmissing-prototypes -Wold-style-definition -Wundef -Wpointer-arith -Wwrite-strings
# clang 14 has no -ftrivial-auto-var-init=zero without a second, longer flag.
MACHINE := $(shell $(CC) -dumpmachine 2> /dev/null || uname -m)
HARDEN := -fstack-protector-strong -fstack-clash-protection -fPIC $(if $(findstring 86,$(firstword $(subst -, ,$(MACHINE)))),-fcf-protection) \
          $(if $(findstring clang,$(CC)),,-ftrivial-auto-var-init=zero)
FLAGS_debug   := -O1 -g -DRAILGUN_SLOW_CHECKS
FLAGS_release := -O2 -g -D_FORTIFY_SOURCE=2
FLAGS_asan    := -O1 -g -fsanitize=address,undefined -fno-sanitize-recover=undefined -fno-omit-frame-pointer -DRAILGUN_SLOW_CHECKS
FLAGS_tsan    := -O1 -g -fsanitize=thread
FLAGS_fuzz    := -O1 -g -fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=undefined -DRAILGUN_SLOW_CHECKS
CFLAGS_ALL := -std=c17 -D_GNU_SOURCE -DRAILGUN_VERSION='"$(VERSION)"' -I. -I$(GEN) $(FLAGS_$(BUILD)) $(HARDEN) $(CFLAGS)
LDFLAGS_ALL := $(filter -fsanitize=%,$(FLAGS_$(BUILD):fuzzer-no-link%=address%)) -Wl,-z,relro,-z,now,-z,noexecstack $(LDFLAGS)
LDFLAGS_fuzz := -fsanitize=fuzzer,address,undefined
LIBS := -lczmq -lzmq -lprotobuf-c -ldb -lconfig -lpthread -lm -Wl,--as-needed -lmicrohttpd -lcares -lhiredis -lcurl -lssl -lcrypto -lzstd

DAEMONS  := frontd routerd logd raftd tierd
PROGRAMS := $(DAEMONS) adminctl
ARCHIVES := common/base common/wire common/access common/chunk common/store common/tls common/run common/http common/bus common/replica common/daemon common/raft client

PROTOS := $(wildcard common/wire/*.proto)
PB_SRC := $(PROTOS:%.proto=$(GEN)/%.pb-c.c)
PB_HDR := $(PROTOS:%.proto=$(GEN)/%.pb-c.h) $(GEN)/common/wire/fields.h
PB_OBJ := $(PROTOS:%.proto=$(B)/%.pb-c.o)

objects  = $(patsubst %.c,$(B)/%.o,$(wildcard $(1)/*.c))
# The objects of a daemon's modules, which are the folders directly below the daemon's folder.
modules  = $(if $(filter $(DAEMONS),$(1)),$(call objects,$(1)/*))
archive  = $(B)/lib/$(subst /,_,$(1)).a
# In link order: an archive comes before those that it uses.
DAEMON_LIBS := $(foreach a,common/daemon common/http common/replica common/bus common/run common/raft common/tls common/store common/chunk common/access common/wire common/base,$(call archive,$(a)))
COMMON_LIBS := $(call archive,client) $(DAEMON_LIBS)
# The archives with which a folder is linked: only those that its layer may use.
under_common/base  := common/base
under_common/wire  := common/wire common/base
under_common/access := common/access common/wire common/base
under_common/chunk := common/chunk common/wire common/base
under_common/store := common/store common/base
under_common/tls   := common/tls common/base
under_common/raft  := common/raft common/base
under_client       := client common/tls common/wire common/base
under_lib          := common/base
stand_on = $(if $(under_$(1)),$(foreach a,$(under_$(1)),$(call archive,$(a))),$(if $(filter adminctl,$(1)),$(COMMON_LIBS),$(DAEMON_LIBS)))

UNIT_DIRS := $(patsubst %/,%,$(sort $(dir $(wildcard tests/unit/*/*_test.c tests/unit/*/*/*_test.c))))
UNIT_BINS := $(UNIT_DIRS:tests/unit/%=$(B)/tests/unit/%)
SYSTEM_BIN := $(if $(wildcard tests/system/*.c),$(B)/tests/system/system)
FUZZ_SRC  := $(wildcard tests/fuzz/*_fuzz.c)
FUZZ_BINS := $(FUZZ_SRC:tests/fuzz/%.c=$(B)/fuzz/%)
REPLAY_BINS := $(FUZZ_SRC:tests/fuzz/%.c=$(B)/tests/fuzz/%)
EXAMPLES  := $(patsubst examples/%.c,$(B)/examples/%,$(wildcard examples/*.c))

.SECONDARY:
.PHONY: store caches life kills partitions planted bench-raft bench-cluster sanitized all programs lib examples test-bins help clean format deps demo check unit system replay fuzz fuzz-bins lint bench install uninstall compat docs deb check-deb pods chart

all: programs lib examples ## build everything but the tests
programs: $(PROGRAMS:%=$(B)/bin/%)
lib: $(B)/lib/librailgun.so $(B)/lib/librailgun.a
examples: $(EXAMPLES)
SIM_BINS := $(B)/tests/sim/sim $(B)/tests/sim/search $(B)/tests/sim/life/life
test-bins: $(UNIT_BINS) $(SYSTEM_BIN) $(REPLAY_BINS) $(SIM_BINS)

# Everything needs the generated headers, so missing packages are installed before anything is compiled.
build/deps: tests/lib/deps.sh
	@sh tests/lib/deps.sh build
	@mkdir -p $(@D) && touch $@

# --- code generated from the protocol ---
$(GEN)/%.pb-c.c $(GEN)/%.pb-c.h &: %.proto | build/deps
	@mkdir -p $(GEN)
	$(call say,proto,$<)
	$(Q)protoc-c --c_out=$(GEN) -I. $<

$(GEN)/common/wire/fields.h: common/wire/fields.awk $(PB_SRC)
	$(Q)awk -f $^ > $@

$(B)/%.pb-c.o: $(GEN)/%.pb-c.c | $(PB_HDR)
	@mkdir -p $(@D)
	$(call say,cc,$<)
	$(Q)$(CC) -std=c17 -I$(GEN) $(FLAGS_$(BUILD)) $(HARDEN) -w -MMD -MP -c $< -o $@

# --- objects, archives, programs ---
$(B)/%.o: %.c | $(PB_HDR)
	@mkdir -p $(@D)
	$(call say,cc,$<)
	$(Q)$(CC) $(CFLAGS_ALL) $(WARN) $(WARN_$(subst /,_,$(*D))) -MMD -MP -c $< -o $@

# The page of the dashboard is compiled into frontd.
$(B)/frontd/http/page.o: $(wildcard frontd/http/page.*)

define archive_rule
$(call archive,$(1)): $(call objects,$(1)) $(call modules,$(1)) $(if $(filter common/wire,$(1)),$(PB_OBJ))
	@mkdir -p $$(@D)
	@rm -f $$@
	$(Q)ar qcs $$@ $$^
endef
$(foreach a,$(ARCHIVES) $(DAEMONS) adminctl,$(eval $(call archive_rule,$(a))))

define program_rule
$(B)/bin/$(1): $(call archive,$(1)) $(call stand_on,$(1))
	@mkdir -p $$(@D)
	$(call say,link,$(1))
	$(Q)$(CC) $(LDFLAGS_ALL) -pie -o $$@ $(B)/$(1)/$(1).o $(call archive,$(1)) $(call stand_on,$(1)) $(LIBS)
endef
$(foreach p,$(PROGRAMS),$(eval $(call program_rule,$(p))))

# The public library: only rg_* is visible. It is linked only with common/base, wire and tls.
# nodelete: a thread that waits for a name server still runs after rg_close, so dlclose must not remove its code.
LIB_PARTS := $(call objects,client) $(call objects,common/tls) $(call objects,common/wire) $(PB_OBJ) $(call objects,common/base)
$(B)/lib/librailgun.so: $(LIB_PARTS) client/railgun.map
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(CC) $(LDFLAGS_ALL) -shared -Wl,-z,nodelete -Wl,-soname,librailgun.so.0 -Wl,--version-script=client/railgun.map -o $@ $(LIB_PARTS) -lprotobuf-c -lssl -lcrypto -lpthread
	@ln -sf librailgun.so $(B)/lib/librailgun.so.0
$(B)/lib/librailgun.a: $(LIB_PARTS)
	@mkdir -p $(@D)
	$(Q)$(CC) -r -nostdlib -o $(B)/lib/railgun_all.o $(LIB_PARTS)
	$(Q)$$($(CC) -print-prog-name=objcopy) --wildcard --keep-global-symbol='rg_*' $(B)/lib/railgun_all.o
	@rm -f $@
	$(Q)ar rcs $@ $(B)/lib/railgun_all.o

$(B)/examples/%: examples/%.c $(B)/lib/librailgun.so
	@mkdir -p $(@D)
	$(call say,cc,$<)
	$(Q)$(CC) -std=c17 -D_GNU_SOURCE -Wall -Wextra -Werror $(filter -fsanitize=% -g,$(FLAGS_$(BUILD))) -Iclient $< -o $@ -L$(B)/lib -Wl,-rpath,'$$ORIGIN/../lib' -lrailgun

# --- tests: one program for each folder of tests/unit, so that no folder can depend on another ---
TEST_LIB := $(call objects,tests/lib)
# Tests of a daemon's module (tests/unit/logd_consumers) are linked with the daemon. Fakes may
# replace its functions.
unit_daemon = $(firstword $(subst _, ,$(1)))
unit_own = $(if $(wildcard $(unit_daemon)/$(unit_daemon).c),$(call archive,$(unit_daemon)))$(if $(filter sim,$(1)),$(B)/lib/tests_sim.a)
# A test program has the name of its folder, so its objects are in another one: tests/obj.
unit_objects = $(patsubst tests/unit/%.c,$(B)/tests/obj/%.o,$(wildcard tests/unit/$(1)/*.c))
$(B)/tests/obj/%.o: tests/unit/%.c | $(PB_HDR)
	@mkdir -p $(@D)
	$(call say,cc,$<)
	$(Q)$(CC) $(CFLAGS_ALL) $(WARN) -MMD -MP -c $< -o $@

define unit_rule
$(B)/tests/unit/$(1): $(call unit_objects,$(1)) $(TEST_LIB) $(call unit_own,$(1)) $(call stand_on,$(1))
	@mkdir -p $$(@D)
	$$(call say,link,$$@)
	$(Q)$(CC) $(LDFLAGS_ALL) -Wl,--allow-multiple-definition -o $$@ $$(filter %.o,$$^) $(call unit_own,$(1)) $(call stand_on,$(1)) -lcheck -lsubunit -lrt $(LIBS)
endef
$(foreach d,$(UNIT_DIRS:tests/unit/%=%),$(eval $(call unit_rule,$(d))))

$(B)/tests/system/system: $(call objects,tests/system) $(TEST_LIB) $(COMMON_LIBS) | $(B)/tests/machine.so
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $(filter %.o,$^) $(COMMON_LIBS) -lcheck -lsubunit -lrt $(LIBS)
# Daemons of system tests load it, so that the test can set their clocks and slow down their disks.
$(B)/tests/machine.so: tests/machine/daemon.c tests/machine/daemon.h
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(CC) -std=c17 -D_GNU_SOURCE -I. $(WARN) -O1 -g -shared -fPIC -o $@ $<

# The simulator of common/raft. One seed determines all that happens in a run (tests/sim/sim.h).
$(B)/tests/sim/sim: $(call objects,tests/sim) $(call archive,common/raft) $(call archive,common/base)
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $(filter %.o,$^) $(call archive,common/raft) $(call archive,common/base) -lpthread -lm

# The simulator without its main function, for tests/unit/sim, which tests its checker.
$(B)/lib/tests_sim.a: $(filter-out %/main.o,$(call objects,tests/sim))
	@mkdir -p $(@D)
	@rm -f $@
	$(Q)ar rcs $@ $^

# The search through all small states of common/raft (tests/sim/bfs/search.c).
$(B)/tests/sim/search: $(call objects,tests/sim/bfs) $(call archive,common/raft) $(call archive,common/base)
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $(filter %.o,$^) $(call archive,common/raft) $(call archive,common/base) -lpthread -lm

# The life of a stream: its replicas run common/raft (tests/sim/life/life.h).
$(B)/tests/sim/life/life: $(call objects,tests/sim/life) $(call archive,common/raft) $(call archive,common/base)
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $(filter %.o,$^) $(call archive,common/raft) $(call archive,common/base) -lpthread -lm

# Fuzz targets are linked with all of common, but with no daemon, except for two that test a module
# of one. Each is built twice: with libFuzzer (BUILD=fuzz), and in every build to replay its corpus.
$(B)/tests/fuzz/matcher_fuzz $(B)/fuzz/matcher_fuzz: $(call archive,routerd)
$(B)/tests/fuzz/store_fuzz $(B)/fuzz/store_fuzz: $(call archive,tierd)
$(B)/tests/fuzz/%: $(B)/tests/fuzz/%.o $(B)/tests/fuzz/lib/replay.o $(COMMON_LIBS)
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $(filter %.o,$^) $(filter %/routerd.a %/tierd.a,$^) $(COMMON_LIBS) $(LIBS)
$(B)/fuzz/%: $(B)/tests/fuzz/%.o $(COMMON_LIBS)
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(CC) $(LDFLAGS_fuzz) -o $@ $(filter %.o,$^) $(filter %/routerd.a %/tierd.a,$^) $(COMMON_LIBS) $(LIBS)

# Measures the topic index: make BUILD=release build/release/bench/matcher_bench
$(B)/bench/matcher_bench: $(B)/bench/matcher_bench.o $(B)/tests/obj/routerd/bombs.o $(call archive,routerd) $(call archive,common/base)
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $(filter %.o,$^) $(call archive,routerd) $(call archive,common/base)

# --- targets for people ---
deps:
	@sh tests/lib/deps.sh build
demo: ## install what is missing, build, run a node in ./run/demo and show it at work
	@sh tests/lib/deps.sh build
	@$(MAKE) --no-print-directory -j2 BUILD=release programs > build.log 2>&1 || { cat build.log; exit 1; }; rm -f build.log
	@sh examples/demo.sh build/release/bin ./run/demo
check: ## install what is missing, build, run every test
	@sh tests/lib/deps.sh check
	@$(MAKE) --no-print-directory -j2 all test-bins
	@sh tests/lib/run.sh $(B) unit sim replay docs system
sanitized: ## unit tests, corpora and system tests under ASan and UBSan (make BUILD=asan sanitized)
	@$(MAKE) --no-print-directory -j2 all test-bins
	@SIM_SEEDS=$${SIM_SEEDS:-500} SEARCH_STATES=$${SEARCH_STATES:-30000} sh tests/lib/run.sh $(B) unit sim replay system
unit: ## the unit tests alone
	@$(MAKE) --no-print-directory -j2 $(UNIT_BINS) && sh tests/lib/run.sh $(B) unit
system: ## the system tests alone (real daemons, killed and restarted); TLS=1: with encrypted clients that have a token
	@$(MAKE) --no-print-directory -j2 all $(SYSTEM_BIN) && sh tests/lib/run.sh $(B) $(if $(TLS),system_tls,system)
replay: ## the corpora of the fuzz targets
	@$(MAKE) --no-print-directory -j2 $(REPLAY_BINS) && sh tests/lib/run.sh $(B) replay
sim: ## simulate SEEDS (1000) clusters of the consensus core, and play its scripts; SEED=n replays one, SIM_ARGS=--trace tells
	@$(MAKE) --no-print-directory -j2 $(SIM_BINS)
	@$(if $(SEED),$(B)/tests/sim/sim --seed $(SEED) $(SIM_ARGS),$(B)/tests/sim/sim --scripts tests/script && \
	    $(B)/tests/sim/sim --file tests/sim/seeds.txt --first $(or $(FIRST),1) --seeds $(or $(SEEDS),1000) $(SIM_ARGS))
search: ## search all small states of the consensus core (STATES, 1000000)
	@$(MAKE) --no-print-directory -j2 BUILD=release build/release/tests/sim/search
	@build/release/tests/sim/search --states $(or $(STATES),1000000)
PLANT = CC="$(CC)" CFLAGS="$(CFLAGS_ALL)" LINK="$(LDFLAGS_ALL)"
life: ## simulate the life of a stream: SEEDS (200) runs; SEED=n tells one; BROKEN=all breaks each rule, which a seed must find
	@$(MAKE) --no-print-directory -j2 BUILD=release build/release/tests/sim/life/life
	@build/release/tests/sim/life/life $(if $(BROKEN),--plant $(BROKEN)) $(if $(SEED),--seed $(SEED) --trace,--seeds $(or $(SEEDS),$(if $(BROKEN),5000,200)))
mutants: ## plant each known bug into the consensus core and let the simulator find it (MUTANTS=n: so many, by the commit; MUTANT=n: that one)
	@$(MAKE) --no-print-directory -j2 $(B)/tests/sim/sim
	@BUG=$(MUTANT) $(PLANT) LIBRARIES="$(call archive,common/raft) $(call archive,common/base) -lpthread -lm" python3 tests/planted/planted.py raft $(B) $(or $(MUTANTS),0)
kills: ## kill the leader of a stream with three replicas KILLS (1000) times while it is used, and show how long programs wait
	@$(MAKE) --no-print-directory -j2 all $(SYSTEM_BIN)
	@: > $(B)/kills.log
	@for i in $$(seq $(or $(KILLS),1000) -200 1); do \
	    KILLS=$$((i < 200 ? i : 200)) CK_TIMEOUT_MULTIPLIER=10 $(SYSTEM_BIN) survives_killed_leaders 2>> $(B)/kills.log || exit 1; done
	@awk '/^pause:/ { print $$2 }' $(B)/kills.log | sort -n | awk '{ ms[NR] = $$1 } END { \
	    print NR " kills; pause in ms: p50 " ms[int((NR + 1) / 2)] ", p99 " ms[int(NR * .99 + .99)] ", longest " ms[NR] }'
partitions: ## let links, daemons, disks and clocks of three nodes fail while programs and an operator use them: SEEDS (20) times three storms, from seed FIRST (1) on
	@$(MAKE) --no-print-directory -j2 all $(SYSTEM_BIN)
	@for seed in $$(seq $(or $(FIRST),1) $$(($(or $(FIRST),1) + $(or $(SEEDS),20) - 1))); do \
	    echo "seed $$seed"; PARTITION_SEED=$$seed PARTITION_FAULTS=16 PARTITION_LONG_FAULTS=5 CK_TIMEOUT_MULTIPLIER=10 \
	        $(SYSTEM_BIN) streams_survive_failing || exit 1; done
planted: ## plant each known bug and let the fault tests or the unit tests find it (PLANTED=n: that one; COUNT=n: so many of each list, by the commit)
	@$(MAKE) --no-print-directory -j2 all $(SYSTEM_BIN) $(addprefix $(B)/tests/unit/,logd logd_chunk raftd common/chunk common/store)
	@BUG=$(PLANTED) $(PLANT) LIBRARIES="$(call archive,logd) $(call stand_on,logd) $(LIBS)" python3 tests/planted/planted.py logd $(B) $(or $(COUNT),0)
	@BUG=$(PLANTED) $(PLANT) LIBRARIES="$(DAEMON_LIBS) -lcheck -lsubunit -lrt $(LIBS)" python3 tests/planted/planted.py history $(B) $(or $(COUNT),0)
store: ## test tierd with a real object store: SeaweedFS (weed), or S3=s3://BUCKET/PREFIX?endpoint=URL
	@$(MAKE) --no-print-directory -j2 $(B)/tests/unit/tierd_store
	@sh tests/store/run.sh $(B)
caches: ## test tierd with real caches: redis-server, with and without TLS, and memcached
	@$(MAKE) --no-print-directory -j2 $(B)/tests/unit/tierd_cache
	@unshare --map-root-user --net sh tests/store/caches.sh $(B)
fuzz: ## run each fuzz target for FUZZ_SECONDS (60) with libFuzzer
	@sh tests/lib/deps.sh lint
	@$(MAKE) --no-print-directory -j2 BUILD=fuzz fuzz-bins
	@for t in $(FUZZ_SRC:tests/fuzz/%.c=%); do mkdir -p build/fuzz/found/$$t && echo "== $$t" && \
	    build/fuzz/fuzz/$$t -max_total_time=$(FUZZ_SECONDS) -rss_limit_mb=512 -timeout=5 -print_final_stats=1 \
	        build/fuzz/found/$$t tests/fuzz/corpus/$${t%_fuzz} || exit 1; done
fuzz-bins: $(FUZZ_BINS)
FUZZ_SECONDS ?= 60
docs: ## run the commands of README and guide
	@$(MAKE) --no-print-directory -j2 programs && sh tests/lib/run.sh $(B) docs
compat: ## what users of earlier releases have: data, programs, scripts (tests/compat); also installs and uninstalls
	@sh tests/lib/deps.sh check
	@bash tests/compat/run.sh
lint: ## layers, headers, symbols, house rules, clang-format, clang-tidy, cppcheck, unused functions
	@sh tests/lib/deps.sh lint
	@$(MAKE) --no-print-directory -j2 all
	@sh tests/lint/lint.sh $(B) $(GEN)
bench: ## measure against the peers that Debian packages, in the same run
	@sh tests/lib/deps.sh bench
	@$(MAKE) --no-print-directory -j2 BUILD=release all $(addprefix build/release/bench/,raft_bench raft_idle libraft tail)
	@python3 bench/bench.py --bin build/release/bin $(BENCH_ARGS)

bench-cluster: ## three nodes beside three NATS servers, on this machine, in the same run
	@sh tests/lib/deps.sh bench
	@$(MAKE) --no-print-directory -j2 BUILD=release all
	@python3 bench/cluster.py --bin build/release/bin $(BENCH_ARGS)

$(B)/bench/%: $(B)/bench/peers/%.o $(call archive,common/raft) $(call archive,common/base)
	@mkdir -p $(@D)
	$(call say,link,$@)
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $^
# Debian's libraft has functions with the same names as ours, so this program is built without ours.
$(B)/bench/libraft: bench/peers/libraft.c
	@mkdir -p $(@D)
	$(call say,cc,$<)
	$(Q)$(CC) -std=c17 -D_GNU_SOURCE -O2 -g -Wall -Wextra $< -o $@ -lraft
$(B)/bench/tail: bench/tail.c $(B)/lib/librailgun.so
	@mkdir -p $(@D)
	$(call say,cc,$<)
	$(Q)$(CC) -std=c17 -D_GNU_SOURCE -O2 -g -Wall -Wextra -Iclient $< -o $@ -L$(B)/lib -Wl,-rpath,'$$ORIGIN/../lib' -lrailgun -lpthread
bench-raft: ## what the consensus core costs, in memory, beside Debian's libraft
	@sh tests/lib/deps.sh bench
	@$(MAKE) --no-print-directory BUILD=release $(addprefix build/release/bench/,raft_bench raft_idle libraft)
	@python3 bench/bench.py --only-raft build/release/bench

# --- installing: PREFIX (or prefix) and DESTDIR as usual; below a PREFIX in a home directory no root is needed ---
PREFIX ?= /usr/local
prefix ?= $(PREFIX)
override prefix := $(abspath $(patsubst ~%,$(HOME)%,$(prefix)))
sysconfdir ?= $(if $(filter /usr /usr/local,$(prefix)),/etc,$(prefix)/etc)
libdir ?= $(prefix)/lib
TO := $(DESTDIR)$(prefix)
LIB_TO := $(DESTDIR)$(libdir)
unitdir ?= $(prefix)/lib/systemd/system
# Folder of the programs that print the manual pages and the shell completion. If they are built for
# another machine, set it to a folder with programs that run on this one.
NATIVE ?= build/release/bin
PAGES := man/man1/adminctl.1 $(DAEMONS:%=man/man8/%.8) bash-completion/completions/adminctl zsh/site-functions/_adminctl
UNITS := $(notdir $(wildcard systemd/*.target systemd/*.service))
install: ## into $(DESTDIR)$(PREFIX): programs, library, header, pkg-config, configuration (an existing one stays), units, files for monitoring, docs, manual pages, completion
	@$(MAKE) --no-print-directory BUILD=release programs lib
	install -d $(TO)/bin $(LIB_TO)/pkgconfig $(TO)/include $(DESTDIR)$(unitdir) $(TO)/lib/sysusers.d $(TO)/share/doc/railgun \
	    $(TO)/share/railgun/monitoring $(DESTDIR)$(sysconfdir)/railgun
	install -m 755 $(PROGRAMS:%=build/release/bin/%) $(TO)/bin
	install -m 644 client/railgun.h $(TO)/include
	install -m 644 build/release/lib/librailgun.a $(LIB_TO)
	install -m 755 build/release/lib/librailgun.so $(LIB_TO)/librailgun.so.0
	ln -sf librailgun.so.0 $(LIB_TO)/librailgun.so
	umask 022 && sed 's|@prefix@|$(prefix)|; s|@libdir@|$(libdir)|; s|@version@|$(VERSION)|' client/railgun.pc.in > $(LIB_TO)/pkgconfig/railgun.pc
	for f in etc/*.conf; do \
	    [ -e $(DESTDIR)$(sysconfdir)/railgun/$${f#etc/} ] || install -m 644 $$f $(DESTDIR)$(sysconfdir)/railgun || exit 1; done
	umask 022 && for unit in $(UNITS); do \
	    sed 's|/usr/local|$(prefix)|; s|/etc/railgun|$(sysconfdir)/railgun|' systemd/$$unit > $(DESTDIR)$(unitdir)/$$unit || exit 1; done
	install -m 644 systemd/railgun.sysusers $(TO)/lib/sysusers.d/railgun.conf
	install -m 644 LICENSE README.md docs/*.md common/wire/client.proto examples/*.c $(TO)/share/doc/railgun
	install -m 644 monitoring/* $(TO)/share/railgun/monitoring
	sh docs/manuals.sh $(NATIVE) $(TO)/share
	@[ -n "$(DESTDIR)" ] || [ "$$(id -u)" -ne 0 ] || PATH="$$PATH:/usr/sbin:/sbin" ldconfig
	@$(if $(filter /usr /usr/local,$(prefix)),,echo 'To use it: export PATH=$(prefix)/bin:$$PATH PKG_CONFIG_PATH=$(prefix)/lib/pkgconfig LD_LIBRARY_PATH=$(prefix)/lib')
uninstall: ## remove what install put there; configuration and data stay
	rm -f $(PROGRAMS:%=$(TO)/bin/%) $(TO)/include/railgun.h $(TO)/lib/librailgun.a $(TO)/lib/librailgun.so $(LIB_TO)/librailgun.so.0 \
	    $(TO)/lib/pkgconfig/railgun.pc $(UNITS:%=$(DESTDIR)$(unitdir)/%) $(TO)/lib/sysusers.d/railgun.conf
	rm -f $(PAGES:%=$(TO)/share/%)
	rm -rf $(TO)/share/doc/railgun $(TO)/share/railgun
	@[ -n "$(DESTDIR)" ] || [ "$$(id -u)" -ne 0 ] || PATH="$$PATH:/usr/sbin:/sbin" ldconfig
	@echo 'left in place: $(DESTDIR)$(sysconfdir)/railgun'

deb: ## build Debian packages of the node, the library and its development files, in build/deb
	@sh tests/lib/deps.sh deb
	@rm -rf build/deb && mkdir -p build/deb/source
	@tar -c --exclude-vcs --exclude=./build --exclude=./run . | tar -x -C build/deb/source
	@cd build/deb/source && DEB_BUILD_OPTIONS=noautodbgsym dpkg-buildpackage -us -uc -b > ../build.log 2>&1 || { tail -n 40 ../build.log; exit 1; }
	@rm -r build/deb/source && ls build/deb/*.deb
check-deb: deb ## install, upgrade, remove and purge the packages in a small Debian booted for it (needs root)
	@bash tests/packages/run.sh
pods: ## build the container images, run a node as a pod, and three that form a cluster; kill some while they are used (needs root)
	@bash tests/pods/run.sh
chart: ## give the Helm chart to an API server of Kubernetes, which checks it (needs root)
	@bash tests/pods/chart.sh

clean: ## remove everything built
	rm -rf build

format: ## let clang-format have its way
	clang-format -i $$(git ls-files -co --exclude-standard '*.c' '*.h')

help: ## this list
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 16

-include $(shell find $(B) -name '*.d' 2>/dev/null)
