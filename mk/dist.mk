# What runs on any Linux with glibc 2.34: a folder, its archive, and the wheels. They are built with
# Debian 12's libraries (mk/dist/sysroot.sh), and carry them.
.PHONY: release dist dist-client dist-folder dist-sysroot check-dist arm-release arm-unit

# Not from the environment, where other tools set it.
ARCH := $(shell uname -m)
DIST_MACHINE = $(or $(if $(filter x86_64 x86-64 amd64,$(ARCH)),x86_64),$(if $(filter aarch64 arm64,$(ARCH)),aarch64),\
    $(error ARCH is x86_64 or arm64, not $(ARCH)))
DIST_TRIPLE  = $(DIST_MACHINE)-linux-gnu
DIST_FOLDER  = build/dist/railgun-$(VERSION)-linux-$(DIST_MACHINE)
SYSROOT      = $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/railgun/sysroot-$(DIST_MACHINE)
SYSROOT_LIBS = $(SYSROOT)/usr/lib/$(DIST_TRIPLE)
IS_CROSS     = $(filter-out $(shell uname -m),$(DIST_MACHINE))
# On Debian 12 itself, the objects of the release build will do.
IS_FOREIGN   = $(IS_CROSS)$(shell grep -qsx VERSION_CODENAME=bookworm /etc/os-release || echo 1)
DIST_BUILD   = build/release$(if $(IS_FOREIGN),-$(DIST_MACHINE))
# A cross compiler would prefer its own glibc to that of --sysroot.
SYSROOT_CC   = $(DIST_TRIPLE)-gcc --sysroot=$(SYSROOT) -B$(SYSROOT_LIBS) \
    -isystem $(SYSROOT)/usr/include/$(DIST_TRIPLE) -isystem $(SYSROOT)/usr/include \
    -Wl,-rpath-link,$(SYSROOT_LIBS):$(SYSROOT)/lib/$(DIST_TRIPLE)
SYSROOT_GLIB = -isystem $(SYSROOT)/usr/include/glib-2.0 -isystem $(SYSROOT_LIBS)/glib-2.0/include
DIST_MAKE    = $(BUILD_NOW) BUILD=release B=$(DIST_BUILD) FAST_LINKER= $(if $(IS_FOREIGN),CC='$(SYSROOT_CC)' TRAINING_CC=$(DIST_TRIPLE)-gcc GLIB_FLAGS='$(SYSROOT_GLIB)')
DIST_PYTHON  = PYTHONPATH=sdk/python/backend CC='$(SYSROOT_CC)' $(PYTHON) -B

ifdef PORTABLE
# Unlike RUNPATH, RPATH also serves the libraries' libraries, and LD_LIBRARY_PATH cannot replace them.
# The functions' names stay for the addresses in a crash report: no two tuned builds are the same.
LIBS := $(LIBS:-lcrypt=-l:libcrypt.a) $(B)/mk/dist/old_glibc.o -Wl,--strip-debug -Wl,--gc-sections \
    -Wl,--disable-new-dtags,-rpath,'$$ORIGIN/../lib/railgun'
$(addprefix $(PROGRAM_DIR)/,$(PROGRAMS) $(call copier,$(SOURCES))): | $(B)/mk/dist/old_glibc.o
endif
# It uses the system's OpenSSL. A bundled one would replace that for the whole program of a user.
$(B)/portable/librailgun.so.0: $(LIB_PARTS) client/railgun.map
	@mkdir -p $(@D)
	$(Q)$(CC) $(LDFLAGS_ALL) -s -shared -Wl,-z,nodelete,-soname,$(@F),--version-script=client/railgun.map \
	    -o $@ $(LIB_PARTS) -l:libprotobuf-c.a -lssl -lcrypto

# The client's wheel is linked from the archives.
dist-client: $(B)/portable/librailgun.so.0 $(call stand_on,client)

dist-sysroot:
	@sh tests/lib/deps.sh dist $(IS_CROSS)
	@sh mk/dist/sysroot.sh $(if $(filter x86_64,$(DIST_MACHINE)),amd64,arm64) $(SYSROOT)
# A cross build cannot run the training load.
dist-folder: private CANNOT_TUNE = $(IS_CROSS)
dist-folder: dist-sysroot
	@$(DIST_MAKE) PORTABLE=1 LIBRDKAFKA=system $(call librdkafka,$(DIST_MACHINE)) $(SHIPPED_TARGET) dist-client
	@$(DIST_PYTHON) mk/dist/dist_folder.py $(DIST_FOLDER) $(call shipped,$(DIST_BUILD)) $(DIST_BUILD) $(SYSROOT) $(call librdkafka,$(DIST_MACHINE)) $(MANUAL)
dist: dist-folder ## build an archive and wheels that run on any recent Linux, in build/dist; ARCH=arm64: for that processor
	@$(DIST_PYTHON) mk/dist/dist_pack.py $(DIST_FOLDER) $(DIST_BUILD) $(SYSROOT)

check-dist: dist ## try the archive and the wheels on bare DEBIAN (bookworm trixie sid), as an ordinary user (needs root)
	@bash tests/dist/run.sh $(DIST_FOLDER) $(or $(DEBIAN),bookworm trixie sid)

arm-release arm-unit: override ARCH := arm64
arm-release: dist ## try the archive for ARM64 under qemu, also in a cluster with this machine's programs (needs root)
	@$(BUILD_NOW) BUILD=release programs
	@bash tests/dist/emulate.sh $(SYSROOT) bash tests/dist/mixed.sh $(DIST_FOLDER)/bin build/release/bin
arm-unit: dist-sysroot ## run the unit tests for ARM64 under qemu (needs root); T=word: only some
	@targets=$$($(CHOOSE) targets $(DIST_BUILD) $(or $(T),unit)) && $(DIST_MAKE) $$targets
	@bash tests/dist/emulate.sh $(SYSROOT) python3 -B tests/lib/runner.py $(DIST_BUILD) $(or $(T),unit)

release: ## build and check all files that a tag publishes, in build/publish (needs root); TAG=v1.2.3: the version must match; ARCHES=x86_64: only that processor
	@bash mk/release.sh $(VERSION) '$(TAG)' $(or $(ARCHES),x86_64 arm64)
