# The packages for Python and JavaScript (sdk/), and what their tests need (tests/sdk).
.PHONY: sdk sdk-packages sdk-bins worker-storms table-storms mirror-storms timer-storms

# Debian's Python has the headers and pytest, also where another one comes first in PATH.
PYTHON ?= $(firstword $(wildcard /usr/bin/python3) python3)
WHEEL   := $(B)/sdk/wheel
TARBALL := $(B)/sdk/railgun-$(VERSION).tgz
# Python cannot load code with sanitizers. Such builds test the extension of the release build.
WHEEL_BUILD := $(if $(filter debug,$(BUILD)),debug,release)
WHEEL_ARCHIVES := $(foreach a,$(under_client),build/$(WHEEL_BUILD)/lib/$(subst /,_,$(a)).a)
ifneq ($(WHEEL_BUILD),$(BUILD))
.PHONY: wheel-archives
$(WHEEL_ARCHIVES): wheel-archives ;
wheel-archives: $(PB_HDR)
	@$(MAKE) --no-print-directory BUILD=$(WHEEL_BUILD) CFLAGS= LDFLAGS= $(WHEEL_ARCHIVES)
endif

sdk: ## build the wheel for Python and the tarball for JavaScript, in build/sdk
	@sh tests/lib/deps.sh sdk
	@$(BUILD_NOW) BUILD=release sdk-packages
	@rm -rf build/sdk && mkdir -p build/sdk
	@cp build/release/sdk/wheel/*.whl build/release/sdk/*.tgz build/sdk && ls build/sdk/*
sdk-packages: $(WHEEL) $(TARBALL)

$(WHEEL): $(WHEEL_ARCHIVES) pyproject.toml $(wildcard sdk/python/*.* $(addprefix sdk/python/,backend/*.* native/*.* railgun/*.*))
	$(call say,pack,$@)
	@rm -rf $@ $@.new
	$(Q)$(PYTHON) -B sdk/python/backend/railgun_build.py --archives build/$(WHEEL_BUILD)/lib --wheel $@.new > /dev/null
	@mv $@.new $@
# The package is compiled in its folder, once for all builds.
sdk/js/dist/node.js: $(PROTOS) common/base/err.h $(wildcard sdk/js/*.json sdk/js/scripts/* sdk/js/src/*.ts)
	$(call say,tsc,sdk/js)
	$(Q)npm run --silent --prefix sdk/js build && touch $@ || { rm -f $@; exit 1; }
$(TARBALL): sdk/js/dist/node.js sdk/js/README.md
	$(call say,pack,$@)
	@mkdir -p $(@D)
	$(Q)cd sdk/js && npm pack --silent --ignore-scripts --pack-destination $(abspath $(@D)) > /dev/null

# The tests use what the packages contain. Those of JavaScript are skipped if npm has failed.
sdk-bins: $(B)/tests/sdk/driver $(B)/tests/sdk/worker $(B)/sdk/python $(if $(wildcard sdk/js/node_modules),$(B)/sdk/node_modules)
$(B)/sdk/python: $(WHEEL)
	@rm -rf $@ && $(PYTHON) -m zipfile -e $</*.whl $@
# Without a package.json there, Node.js would take "railgun" for the checkout itself.
$(B)/sdk/node_modules: $(TARBALL)
	@echo '{}' > $(@D)/package.json
	@rm -rf $@ && mkdir -p $@/railgun && tar -xf $< --strip-components=1 -C $@/railgun
# It includes an example, which is written for a user's compiler options.
$(B)/tests/sdk/worker.o: private CFLAGS_ALL += -Iclient
$(B)/tests/sdk/driver $(B)/tests/sdk/worker: %: %.o $(call archive,common/base) $(B)/lib/librailgun.so
	$(call say,link,$@)
	$(Q)$(CC) $(LDFLAGS_ALL) -o $@ $(filter-out %.so,$^) -L$(B)/lib -Wl,-rpath,'$$ORIGIN/../../lib' -lrailgun -ljansson -lpthread

worker-storms: ## let workers of all shapes meet bad jobs, deploys and node stops: SEEDS (5) times ROUNDS (13) rounds
	@sh tests/lib/deps.sh check-all
	@$(BUILD_NOW) all sdk-bins
	@$(call for_seeds,5) unshare --map-root-user --net sh -c 'ip link set lo up && exec "$$@"' sh \
	        $(PYTHON) -B tests/sdk/worker_storm.py $(B) $(or $(ROUNDS),13) $(done)
table-storms: ## let four nodes fail under tables, compaction and a work queue, then restore them: SEEDS (5) times FAULTS (25) faults
	@$(BUILD_NOW) all $(B)/sdk/python
	@$(call for_seeds,5) PYTHONPATH=$(B)/sdk/python \
	        $(PYTHON) -B tests/gateways/table_storm.py $(B) $(or $(FAULTS),25) $(done)
mirror-storms: ## switch between two sites of NODES (3) under load: SWITCHES (100) times, FAULTS (24) of them with a fault
	@$(BUILD_NOW) all $(B)/sdk/python
	@$(call for_seeds,1) PYTHONPATH=$(B)/sdk/python $(PYTHON) -B tests/gateways/mirror_storm.py $(B) \
	    $(or $(SWITCHES),100) $(or $(FAULTS),24) $(or $(NODES),3) $(done)
timer-storms: ## fire timers while nodes fail and a clock is wrong: SEEDS (3) times SWITCHES (4) switches of sites, with FAULTS (5) faults between them
	@$(BUILD_NOW) all $(B)/sdk/python $(B)/tests/machine.so
	@$(call for_seeds,3) PYTHONPATH=$(B)/sdk/python $(PYTHON) -B tests/gateways/timer_storm.py $(B) \
	    $(or $(SWITCHES),4) $(or $(FAULTS),5) $(done)
