# Railgun. `make help` lists the targets. Each folder becomes a program or an archive. Its files are
# found by wildcard, their dependencies by -MMD. Each BUILD (debug, release, asan, tsan, fuzz) has
# its own folder in build/. The files in mk/ have the tests, the benchmarks and the installation.
BUILD ?= debug
CC    := $(if $(filter fuzz,$(BUILD)),clang,$(if $(CC:cc=),$(CC),gcc))
# V=1 shows whole commands.
Q     := $(if $(V),,@)
say    = $(if $(V),,@printf '%-5s %s\n' '$(1)' '$(2)')
B     := build/$(BUILD)
GEN   := build/gen
# PORTABLE=1 links the programs for `make dist`.
PROGRAM_DIR := $(B)/$(if $(PORTABLE),portable,bin)
JOBS  ?= $(shell nproc)
# For targets that people type: builds in parallel, without -j, and shows its progress.
BUILD_NOW = $(if $(V),,bash mk/progress.sh) $(MAKE) --no-print-directory -j$(JOBS)

VERSION := 0.6.0
# With ccache, all clones share their objects. CCACHE= turns it off.
CCACHE  := $(shell command -v ccache)
COMPILE := $(CCACHE) $(CC) "-fdebug-prefix-map=$$PWD=."
# Warnings depend on the compiler and on optimisation. They stop no build, but they fail CI.
WARN := -Wall -Wextra -Wconversion -Wsign-conversion -Wshadow -Wcast-qual -Wswitch-enum -Wvla -Wformat=2 \
        -Wstrict-prototypes -Wmissing-prototypes -Wold-style-definition -Wundef -Wpointer-arith -Wwrite-strings
# gcc 11 and clang 14 lack a flag. A compiler that is still to be installed has it.
accepted = $(shell ! command -v $(firstword $(CC)) > /dev/null || $(CC) $(1) -E -x c /dev/null > /dev/null 2>&1 && echo $(1))
# The compilers of Debian 12 know C23 only by its draft name.
STANDARD := $(if $(shell $(CC) -std=c23 -E -x c /dev/null > /dev/null 2>&1 && echo yes),-std=c23,-std=c2x)
MACHINE := $(shell $(CC) -dumpmachine 2> /dev/null || uname -m)
HARDEN := -fstack-protector-strong -fstack-clash-protection -fPIC $(if $(findstring 86,$(firstword $(subst -, ,$(MACHINE)))),-fcf-protection) \
          $(call accepted,-ftrivial-auto-var-init=zero)
# By default gcc clears structs with `rep stos`, which is slow for small ones.
CLEARING := $(if $(findstring clang,$(CC)),,$(if $(findstring x86_64,$(MACHINE)),-mmemset-strategy=libcall:-1:noalign))
FLAGS_debug   := -O1 -g -DRAILGUN_SLOW_CHECKS
FLAGS_release := -O2 -g -D_FORTIFY_SOURCE=2 $(CLEARING)
# Undefined behaviour stops a program with "ILL" and a stack. The tables and the library that would
# describe it make each start and each search for leaks much slower.
FLAGS_asan    := -O0 -g1 -fsanitize=address,undefined -fno-sanitize-recover=undefined -fsanitize-undefined-trap-on-error -fno-omit-frame-pointer -DRAILGUN_SLOW_CHECKS
FLAGS_tsan    := -O1 -g -fsanitize=thread
FLAGS_fuzz    := -O1 -g -fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=undefined -DRAILGUN_SLOW_CHECKS
CFLAGS_ALL := $(STANDARD) -D_GNU_SOURCE -DRAILGUN_VERSION='"$(VERSION)"' -I. -I$(GEN) $(FLAGS_$(BUILD)) $(HARDEN) $(CFLAGS)
# The tests are many programs, which mold links much faster. At a fixed address, a program need not
# relocate the sanitizers' large tables at each start.
FAST_LINKER := $(shell $(CC) -fuse-ld=mold -Wl,--version > /dev/null 2>&1 && echo -fuse-ld=mold)
LINK_debug  = $(FAST_LINKER)
LINK_asan   = $(FAST_LINKER) -no-pie $(if $(findstring clang,$(CC)),,-static-libubsan)
LDFLAGS_ALL := $(filter -fsanitize=%,$(FLAGS_$(BUILD):fuzzer-no-link%=address%)) $(LINK_$(BUILD)) -Wl,-z,relro,-z,now,-z,noexecstack $(LDFLAGS)
LDFLAGS_fuzz := -fsanitize=fuzzer,address,undefined
LIBS := -lczmq -lzmq -lprotobuf-c -ldb -lconfig -lpthread -lm -Wl,--as-needed -lmicrohttpd -lhttp_parser -lwslay -lcares -lhiredis -lcurl -lcjose -ljansson -lyaml -lcrypt -lssl -lcrypto -lzstd -llz4 -lsnappy -lisal -lglib-2.0 -lpcre2-8 -lz
# Only these folders see GLib's headers. The client library must not need GLib.
GLIB_FLAGS = $(patsubst -I%,-isystem %,$(shell pkg-config --cflags-only-I glib-2.0 2> /dev/null))
$(foreach d,common/schedule common/gateways frontd/http/web tierd/store,$(B)/$(d)/%.o): private CFLAGS_ALL += $(GLIB_FLAGS)

DAEMONS  := frontd routerd logd raftd tierd pushd
PROGRAMS := $(DAEMONS) adminctl
# Each folder in copier/ is a program: railgun-copier, or railgun-copier-FOLDER.
# One whose library is not installed is left out.
LIBS_kafka := -lrdkafka
LIBS_nats := -lnats
lacks     = $(filter-out /%,$(foreach l,$(1:-l%=lib%.so),$(shell $(CC) -print-file-name=$(l) 2> /dev/null || echo $(l))))
SOURCES  := $(foreach s,$(notdir $(patsubst %/.,%,$(wildcard copier/*/.))),$(if $(call lacks,$(LIBS_$(s))),,$(s)))
copier    = $(patsubst %-railgun,%,$(1:%=railgun-copier-%))
ARCHIVES := common/base common/wire common/schedule common/access common/show common/gateways common/packed common/chunk common/store common/tls common/run common/http common/mesh common/bus common/replica common/daemon common/raft client copier examples/raft

PROTOS := $(wildcard common/wire/*.proto)
PB_SRC := $(PROTOS:%.proto=$(GEN)/%.pb-c.c)
PB_HDR := $(PROTOS:%.proto=$(GEN)/%.pb-c.h) $(PROTOS:%.proto=$(GEN)/%.view.h) $(GEN)/common/wire/fields.h $(GEN)/common/wire/settings.h
PB_OBJ := $(PROTOS:%.proto=$(B)/%.pb-c.o) $(PROTOS:%.proto=$(B)/%.view.o)

objects  = $(patsubst %.c,$(B)/%.o,$(wildcard $(1)/*.c))
# The objects of a program's modules, which are the folders below the program's folder.
modules  = $(if $(filter $(PROGRAMS) client,$(1)),$(call objects,$(1)/*) $(call objects,$(1)/*/*))
archive  = $(B)/lib/$(subst /,_,$(1)).a
# In link order: an archive comes before those that it uses.
DAEMON_LIBS := $(foreach a,common/daemon common/http common/replica common/bus common/mesh common/run common/raft common/tls common/chunk common/packed common/store common/access common/gateways common/show common/schedule common/wire common/base,$(call archive,$(a)))
COMMON_LIBS := $(call archive,client) $(DAEMON_LIBS)
# The archives with which a folder is linked: only those that its layer may use.
under_common/base  := common/base
under_common/wire  := common/wire common/base
under_common/schedule := common/schedule common/wire common/base
under_common/access := common/access common/gateways common/show common/schedule common/wire common/base
under_common/show  := common/show common/schedule common/wire common/base
under_common/gateways := common/gateways common/show common/schedule common/wire common/base
under_common/packed := common/packed common/wire common/base
under_common/chunk := common/chunk common/packed common/store common/wire common/base
under_common/store := common/store common/base
under_common/tls   := common/tls common/base
under_common/raft  := examples/raft common/raft common/base
under_common/mesh  := common/mesh common/base
under_client       := client common/tls common/wire common/base
under_lib          := common/base
stand_on = $(if $(under_$(1)),$(foreach a,$(under_$(1)),$(call archive,$(a))),$(if $(filter adminctl% pushd copier% client/%,$(1)),$(COMMON_LIBS),$(DAEMON_LIBS)))

EXAMPLES  := $(patsubst examples/%.c,$(B)/examples/%,$(wildcard examples/*.c))

.SECONDARY:
.DELETE_ON_ERROR:
.PHONY: all programs lib examples objects deps demo clean format fields site help

all: programs lib examples ## build everything but the tests
programs: $(addprefix $(PROGRAM_DIR)/,$(PROGRAMS) $(call copier,$(SOURCES)))
lib: $(B)/lib/librailgun.so $(B)/lib/librailgun.a
examples: $(EXAMPLES)
objects: $(foreach d,$(ARCHIVES) $(PROGRAMS) $(SOURCES:%=copier/%),$(call objects,$(d)) $(call modules,$(d))) $(PB_OBJ)

# Everything needs the generated headers, so missing packages are installed before anything is compiled.
build/deps: tests/lib/deps.sh mk/libraries.sh
	@sh tests/lib/deps.sh build
	@sh mk/libraries.sh $(CC) $(CFLAGS)
	@mkdir -p $(@D) && touch $@

# --- code generated from the protocol ---
# Since protobuf-c 1.5.1, protoc-c warns that it is deprecated.
PROTOC = $$(command -v protoc || echo protoc-c)
$(GEN)/%.pb-c.c $(GEN)/%.pb-c.h &: %.proto | build/deps
	@mkdir -p $(GEN)
	$(call say,proto,$<)
	$(Q)$(PROTOC) --c_out=$(GEN) -I. $<

$(GEN)/common/wire/fields.h: common/wire/fields.awk $(PB_SRC)
	$(Q)awk -f $^ > $@

SETTINGS := common/wire/settings.awk common/wire/settings.txt
$(GEN)/common/wire/settings.h: $(SETTINGS)
	@mkdir -p $(@D)
	$(Q)awk -f $^ > $@

$(GEN)/%.view.c $(GEN)/%.view.h &: common/wire/view.awk $(GEN)/%.pb-c.c
	$(Q)awk -f $^

$(PB_OBJ): $(B)/%.o: $(GEN)/%.c | $(PB_HDR)
	@mkdir -p $(@D)
	$(call say,cc,$<)
	$(Q)$(COMPILE) $(STANDARD) -I. -I$(GEN) $(FLAGS_$(BUILD)) $(HARDEN) $(CFLAGS) -w -MMD -MP -c $< -o $@

# --- objects, archives, programs ---
# This file has the flags and the version.
$(B)/%.o: %.c Makefile | $(PB_HDR)
	@mkdir -p $(@D)
	$(call say,cc,$<)
	$(Q)$(COMPILE) $(CFLAGS_ALL) $(WARN) $(WARN_$(subst /,_,$(*D))) -MMD -MP -c $< -o $@

# With sanitizers, optimising takes longer than it saves in the tests, except in these folders.
BUSY := common/base common/wire common/packed common/store common/chunk common/raft common/mesh routerd/matcher frontd/topics/switch logd/group tests/sim
$(foreach d,$(BUSY),build/asan/$(d)/%.o): private CFLAGS_ALL += -O1
# These folders are large, and run little. The same checks compile faster as calls than inline.
ASAN_CALLS := $(if $(findstring clang,$(CC)),,--param asan-instrumentation-with-call-threshold=0)
$(foreach d,adminctl tests/system tests/unit,build/asan/$(d)/%.o): private CFLAGS_ALL += $(ASAN_CALLS)

# The dashboard's page and the parts of the OpenAPI description are compiled into frontd. The compiler
# does not list them as dependencies, so make and ccache are told here.
EMBEDDED  := $(wildcard frontd/http/dashboard/page/* frontd/*/*/*.json)
EMBEDDING := $(foreach d,web api dashboard,$(call objects,frontd/http/$(d)))
$(EMBEDDING): $(EMBEDDED)
$(EMBEDDING): private export CCACHE_EXTRAFILES := $(subst $() ,:,$(EMBEDDED))

# adminctl's commands are rows in many files. The folders change when a file is deleted.
$(GEN)/adminctl/commands.c: adminctl/commands.awk $(sort $(wildcard adminctl/*.c adminctl/*/*.c adminctl/*/.))
	@mkdir -p $(@D)
	$(Q)awk -f $< $(filter %.c,$^) > $@
$(B)/adminctl/commands.o: $(GEN)/adminctl/commands.c | $(PB_HDR)
	@mkdir -p $(@D)
	$(Q)$(COMPILE) $(CFLAGS_ALL) $(WARN) -c $< -o $@
$(call archive,adminctl): $(B)/adminctl/commands.o

define archive_rule
$(call archive,$(1)): $(call objects,$(1)) $(call modules,$(1)) $(if $(filter common/wire,$(1)),$(PB_OBJ))
	@mkdir -p $$(@D)
	@rm -f $$@
	$(Q)ar qcs $$@ $$^
endef
$(foreach a,$(ARCHIVES) $(DAEMONS) adminctl,$(eval $(call archive_rule,$(a))))

define program_rule
$(PROGRAM_DIR)/$(1): $(call archive,$(1)) $(call stand_on,$(1))
	@mkdir -p $$(@D)
	$(call say,link,$(1))
	$(Q)$(CC) -pie $$(LDFLAGS_ALL) -o $$@ $(B)/$(1)/$(1).o $(call archive,$(1)) $(call stand_on,$(1)) $$(LIBS)
endef
$(foreach p,$(PROGRAMS),$(eval $(call program_rule,$(p))))

define copier_rule
$(PROGRAM_DIR)/$(call copier,$(1)): $(call objects,copier/$(1)) $(call archive,copier) $(COMMON_LIBS)
	@mkdir -p $$(@D)
	$$(call say,link,$$(@F))
	$(Q)$(CC) -pie $$(LDFLAGS_ALL) -o $$@ $$^ $$(LIBS) $(LIBS_$(1)) $$(RUNPATH)
endef
$(foreach s,$(SOURCES),$(eval $(call copier_rule,$(s))))

# The copier for Kafka prefers a newer librdkafka in lib/railgun. LIBRDKAFKA=bundled fetches one.
# The Debian package keeps that of an earlier release in a folder below.
$(B)/bin/railgun-copier-kafka: private RUNPATH := -Wl,-rpath,'$$ORIGIN/../lib/railgun:$$ORIGIN/../lib/railgun/kept'
BUNDLED := $(if $(filter bundled,$(LIBRDKAFKA)),lib/railgun/librdkafka.so.1)
programs: $(BUNDLED:%=$(B)/%)
librdkafka = build/librdkafka/$(firstword $(subst -, ,$(1)))/librdkafka.so.1
build/librdkafka/%/librdkafka.so.1: mk/librdkafka.sh
	@MACHINE=$* sh $< $(@D)
$(B)/lib/railgun/librdkafka.so.1: $(call librdkafka,$(MACHINE))
	@mkdir -p $(@D)
	@install -m 644 $(<D)/librdkafka.* $(@D)

# The public library: only rg_* is visible. It is linked only with common/base, wire and tls.
# nodelete: a thread that waits for a name server still runs after rg_close, so dlclose must not remove its code.
LIB_PARTS := $(call objects,client) $(call modules,client) $(call objects,common/tls) $(call objects,common/wire) $(PB_OBJ) $(call objects,common/base)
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
	$(Q)$(CC) $(STANDARD) -D_GNU_SOURCE -Wall -Wextra $(filter -fsanitize=% -g,$(FLAGS_$(BUILD))) -Iclient $< -o $@ -L$(B)/lib -Wl,-rpath,'$$ORIGIN/../lib' -lrailgun

# --- targets for people ---
deps:
	@sh tests/lib/deps.sh build
demo: ## install what is missing, build, run a node in ./run/demo and show it at work
	@sh tests/lib/deps.sh demo
	@$(BUILD_NOW) BUILD=release programs
	@sh examples/demo.sh build/release/bin ./run/demo

include mk/tests.mk mk/sdk.mk mk/bench.mk mk/tuned.mk mk/install.mk mk/dist.mk

clean: ## remove everything built
	rm -rf build

format: ## let clang-format have its way
	clang-format -i $$(git ls-files -co --exclude-standard '*.c' '*.h' '*.java' ':!tests/compat' ':!tests/lint/bad')

fields: $(B)/bin/adminctl ## write the generated parts of the manual: its lists of commands, settings, metrics and errors
	@mkdir -p build
	awk -f $(SETTINGS) docs/reference/fields.md > build/fields.md
	$< help --markdown > build/commands.md
	mv build/fields.md build/commands.md docs/reference/
	python3 -B docs/make_lists.py $<

site: ## build the manual as a website with search, in build/site
	@sh tests/lib/deps.sh site
	@python3 -B docs/make_site.py build/site $(MANUAL)

help: ## this list
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 16

-include $(shell find $(B) -name '*.d' 2>/dev/null)
