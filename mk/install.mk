# Installing, packages and images. PREFIX (or prefix) and DESTDIR work as usual; below a PREFIX in a
# home directory no root is needed.
.PHONY: install uninstall deb check-deb check-debian pods chart kubernetes

PREFIX ?= /usr/local
prefix ?= $(PREFIX)
override prefix := $(abspath $(patsubst ~%,$(HOME)%,$(prefix)))
sysconfdir ?= $(if $(filter /usr /usr/local,$(prefix)),/etc,$(prefix)/etc)
libdir ?= $(prefix)/lib
TO := $(DESTDIR)$(prefix)
LIB_TO := $(DESTDIR)$(libdir)
unitdir ?= $(prefix)/lib/systemd/system
# The build that has the programs. Only the packages are tuned by default.
INSTALLED = $(call shipped,build/release)
install: private TUNED := 0
# Folder of the programs that print the manual pages and the shell completion. If they are built for
# another machine, set it to a folder with programs that run on this one.
NATIVE ?= $(INSTALLED)/bin
PAGES := man/man1/adminctl.1 $(DAEMONS:%=man/man8/%.8) bash-completion/completions/adminctl zsh/site-functions/_adminctl
GENERATOR = $(DESTDIR)$(unitdir)-generators/railgun-generator
UNITS := $(notdir $(wildcard systemd/*.target systemd/*.service))
# The manual, and the files that it links to. They keep their folders, so that the links work.
# `install` first removes the pages of an earlier release, which may have other names.
MANUAL := $(wildcard LICENSE README.md CHANGELOG.md SECURITY.md HACKING.md docs/*.md docs/*.png docs/*/*.md sdk/*/README.md \
    client/railgun.h common/wire/*.proto examples/*.c examples/*.py examples/go/*.go examples/java/*.* examples/receiver/*.js* etc/*.conf monitoring/*)
install: ## into $(DESTDIR)$(PREFIX): programs, library, header, pkg-config, configuration (an existing one stays), units, files for monitoring, docs, manual pages, completion
	@$(BUILD_NOW) BUILD=release $(SHIPPED_TARGET) lib
	install -d $(TO)/bin $(LIB_TO)/pkgconfig $(TO)/include $(DESTDIR)$(unitdir) $(TO)/lib/sysusers.d \
	    $(TO)/share/railgun/monitoring $(DESTDIR)$(sysconfdir)/railgun
	install -m 755 $(addprefix $(INSTALLED)/bin/,$(PROGRAMS) $(call copier,$(SOURCES))) $(TO)/bin
	install -d $(TO)/lib/railgun
	$(if $(BUNDLED),install -m 644 $(INSTALLED)/lib/railgun/* $(TO)/lib/railgun)
	install -m 644 client/railgun.h $(TO)/include
	install -m 644 build/release/lib/librailgun.a $(LIB_TO)
	install -m 755 build/release/lib/librailgun.so $(LIB_TO)/librailgun.so.0
	ln -sf librailgun.so.0 $(LIB_TO)/librailgun.so
	umask 022 && sed 's|@prefix@|$(prefix)|; s|@libdir@|$(libdir)|; s|@version@|$(VERSION)|' client/railgun.pc.in > $(LIB_TO)/pkgconfig/railgun.pc
	for f in etc/*.conf; do \
	    [ -e $(DESTDIR)$(sysconfdir)/railgun/$${f#etc/} ] || install -m 640 $$f $(DESTDIR)$(sysconfdir)/railgun || exit 1; done
	umask 022 && for unit in $(UNITS); do \
	    sed 's|/usr/local|$(prefix)|; s|/etc/railgun|$(sysconfdir)/railgun|' systemd/$$unit > $(DESTDIR)$(unitdir)/$$unit || exit 1; done
	install -d $(dir $(GENERATOR))
	sed 's|^units=.*|units=$(unitdir)|; s|/etc/railgun|$(sysconfdir)/railgun|' systemd/railgun-generator > $(GENERATOR)
	chmod 755 $(GENERATOR)
	install -m 644 systemd/railgun.sysusers $(TO)/lib/sysusers.d/railgun.conf
	@[ -n "$(DESTDIR)" ] || sh mk/close_config.sh $(sysconfdir)/railgun $(TO)/lib/sysusers.d/railgun.conf
	rm -rf $(TO)/share/doc/railgun
	@for f in $(MANUAL); do install -D -m 644 $$f $(TO)/share/doc/railgun/$$f || exit 1; done
	install -m 644 monitoring/* $(TO)/share/railgun/monitoring
	sh docs/manuals.sh $(NATIVE) $(TO)/share
	@[ -n "$(DESTDIR)" ] || [ "$$(id -u)" -ne 0 ] || PATH="$$PATH:/usr/sbin:/sbin" ldconfig
	@$(if $(filter /usr /usr/local,$(prefix)),,echo 'To use it: export PATH=$(prefix)/bin:$$PATH PKG_CONFIG_PATH=$(prefix)/lib/pkgconfig LD_LIBRARY_PATH=$(prefix)/lib')
uninstall: ## remove what install put there; configuration and data stay
	rm -f $(PROGRAMS:%=$(TO)/bin/%) $(TO)/bin/railgun-copier* $(TO)/include/railgun.h $(LIB_TO)/librailgun.a $(LIB_TO)/librailgun.so $(LIB_TO)/librailgun.so.0 \
	    $(LIB_TO)/pkgconfig/railgun.pc $(UNITS:%=$(DESTDIR)$(unitdir)/%) $(TO)/lib/sysusers.d/railgun.conf
	rm -f $(PAGES:%=$(TO)/share/%) $(GENERATOR)
	rm -rf $(TO)/share/doc/railgun $(TO)/share/railgun $(TO)/lib/railgun
	@[ -n "$(DESTDIR)" ] || [ "$$(id -u)" -ne 0 ] || PATH="$$PATH:/usr/sbin:/sbin" ldconfig
	@echo 'left in place: $(DESTDIR)$(sysconfdir)/railgun'

deb: ## build Debian packages of the node, its copiers, the library and its development files, in build/deb
	@sh tests/lib/deps.sh deb
	@$(BUILD_NOW) BUILD=release $(SHIPPED_TARGET) lib
	@rm -rf build/deb && mkdir -p build/deb/source/build
	@tar -c --format=posix --exclude-vcs --exclude=./build --exclude=./run --exclude=node_modules . | tar -x -C build/deb/source
	@tar -c --format=posix --exclude=build/release/tests build/deps build/gen build/release $(if $(IS_TUNED),$(addprefix build/release-,training profile tuned)) $(if $(BUNDLED),build/librdkafka) | tar -x -C build/deb/source
	@cd build/deb/source && DEB_BUILD_OPTIONS='noautodbgsym$(if $(IS_TUNED),, nopgo)' dpkg-buildpackage -us -uc -b -nc > ../build.log 2>&1 || { tail -n 40 ../build.log; exit 1; }
	@rm -r build/deb/source && ls build/deb/*.deb
check-deb: ## install, upgrade, remove and purge the packages in a small Debian booted for it (needs root)
	@$(MAKE) --no-print-directory deb LIBRDKAFKA=bundled && mv build/deb/railgun-copier-kafka_*.deb build/bundled.deb
	@$(MAKE) --no-print-directory deb LIBRDKAFKA=system && install -D -m 644 build/bundled.deb build/deb/bundled/copier.deb
	@bash tests/packages/run.sh
check-debian: ## run demo, check, deb and install on a new DEBIAN (trixie), as a user with sudo (needs root)
	@bash tests/packages/debian.sh $(or $(DEBIAN),trixie) 'make demo; make check; make deb; make install PREFIX=~/.local; \
	    sudo make install; cc examples/producer.c $$(pkg-config --cflags --libs railgun); ldd a.out | grep /usr/local'
pods: ## build the container images, and run them with podman and Compose; kill some while they are used (needs root)
	@bash tests/pods/run.sh
chart: ## give the Helm chart to an API server of Kubernetes, which checks it (needs root)
	@bash tests/pods/chart.sh
kubernetes: ## run the Helm chart on three kubelets, and upgrade, scale and damage it under load (needs root)
	@$(BUILD_NOW) BUILD=release programs
	@bash tests/pods/kubernetes.sh build/release/bin
