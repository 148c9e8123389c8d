# Builds the programs with profile-guided optimisation (PGO) and link-time optimisation (LTO), for
# the archive and the Debian packages. An instrumented build runs the load of mk/train.py, and a
# second build uses the recorded profile. The client library is not tuned.
.PHONY: tuned

# The archive and the packages get the programs of the plain release build if TUNED is 0, if the
# compiler is clang, or if their target sets CANNOT_TUNE.
TUNED          = 1
IS_TUNED       = $(if $(CANNOT_TUNE)$(findstring clang,$(CC)),,$(filter 1,$(TUNED)))
SHIPPED_TARGET = $(if $(IS_TUNED),tuned,programs)
shipped        = $(1)$(if $(IS_TUNED),-tuned)
# The same version as CC. The instrumented programs must run here, so they use no sysroot.
TRAINING_CC = $(CC)

# The load need not reach all code: functions that have not run are optimised as usual.
STAGE_training := -fprofile-generate
STAGE_tuned    := -fprofile-use -fprofile-partial-training -fprofile-correction -flto=4 \
    --param hot-bb-count-ws-permille=999 -Wno-missing-profile -Wno-error=coverage-mismatch

# Only the command line sets the stage, never the environment.
STAGE :=
ifdef STAGE
# Both stages have the same -dumpbase, which names the profile's file and its static functions.
COMPILE = $(CC) "-fdebug-prefix-map=$$PWD=." $(STAGE_$(STAGE)) -dumpbase $(@:$(B)/%.o=$(PROFILE)/%)
LDFLAGS_ALL += $(STAGE_$(STAGE)) '-fdebug-prefix-map=$(CURDIR)=.'
$(foreach d,$(ARCHIVES) $(PROGRAMS) $(SOURCES:%=copier/%),$(call objects,$(d)) $(call modules,$(d))) $(PB_OBJ): \
    mk/tuned.mk $(if $(filter tuned,$(STAGE)),$(PROFILE)/recorded)
# With LTO, a file that WEB_FILE embeds could land in another partition than the code that uses it.
$(EMBEDDING): private CFLAGS_ALL += -fno-lto
$(B)/mk/dist/old_glibc.o: private CFLAGS_ALL += -fno-lto
endif

ifeq ($(STAGE),training)
$(PROFILE)/recorded: $(addprefix $(PROGRAM_DIR)/,$(PROGRAMS)) mk/train.py
	@rm -rf $(@D)
	$(call say,train,$(PROGRAM_DIR))
	$(Q)/usr/bin/python3 -B mk/train.py $(PROGRAM_DIR) $(@D)
	@touch $@
else ifeq ($(STAGE),tuned)
$(PROFILE)/recorded: ; # a dry run has not made this file
endif

tuned: private STAGED = $(MAKE) --no-print-directory BUILD=release FAST_LINKER= PROFILE=$(B)-profile
tuned: | $(PB_HDR) ## build the programs with profile guidance and LTO, as the packages have them; with BUILD=release: in build/release-tuned
	@sh tests/lib/deps.sh tuned
	+@$(STAGED) STAGE=training B=$(B)-training CC='$(TRAINING_CC)' PORTABLE= $(B)-profile/recorded
	+@$(STAGED) STAGE=tuned B=$(B)-tuned programs
