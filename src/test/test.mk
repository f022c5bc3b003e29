# test.mk - how the tests are built and run. Included by ../../GNUmakefile, whose variables it uses; paths are from there.

# A program that hangs ends its suite after so many seconds, where coreutils are.
TIMEOUT := $(shell command -v timeout 2>/dev/null)
limit = $(if $(TIMEOUT),$(TIMEOUT) -k 10 $$(($(1) * $${KVD_PATIENCE:-1})))

ifneq ($(and $(filter 1,$(LTO)),$(filter check check-slow check-world soak unit unit-%,$(MAKECMDGOALS))),)
$(error the unit tests cannot be linked with LTO=1; leave it out, or run only the suites: make LTO=1 tap)
endif

# src/test/unit/ROOM/test_x.c becomes one cmocka program that links ROOM and the rooms below it;
# src/test/unit/libkv/ links the client library.
UNIT_SRC = $(wildcard src/test/unit/*/test_*.c src/test/unit/*/*/test_*.c)
UNIT_BIN = $(patsubst src/test/unit/%.c,$(BUILD)/unit/%,$(UNIT_SRC))
CMOCKA_LIBS = -lcmocka
# What tests of several rooms share, e.g. a faulty file system; an archive: only what a program uses is linked.
TEST_LIB = $(lib)/libtest.a
$(TEST_LIB): $(call objs_of,src/test/lib)
	@mkdir -p $(@D)
	@rm -f $@
	$(AR) rcs $@ $^
# What a program takes the place of at link time: waits whose end it has to see, time that it holds still.
$(BUILD)/unit/ipc/test_procslot: UNIT_WRAP = syscall child_poll
$(BUILD)/unit/ipc/test_lwlock: UNIT_WRAP = syscall
$(BUILD)/unit/common/test_elog $(BUILD)/unit/port/test_clock: UNIT_WRAP = clock_gettime
# A second kind of connection (src/test/lib/fake_conn.h).
$(BUILD)/unit/port/test_conn $(BUILD)/unit/replication/peer/test_peers: UNIT_WRAP = conn_open
$(BUILD)/unit/replication/catchup/test_fetch_client: UNIT_WRAP = conn_open
$(BUILD)/unit/backend/kv/test_forward: UNIT_WRAP = conn_open client_send
$(BUILD)/unit/backend/ops/test_txn_ahead: UNIT_WRAP = wal_insert_at
$(BUILD)/unit/backend/test_client_io: UNIT_WRAP = conn_open
$(BUILD)/unit/backend/resp/test_resp_moved: UNIT_WRAP = kvstore_submit route_destination_of_key route_destination route_add
EXTRA_src_test_unit_replication_catchup_test_fetch_client = -Isrc/interfaces/libkv
$(BUILD)/unit/backend/http/test_http_login: UNIT_WRAP = login_basic login_token login_keep users_ask_login
$(BUILD)/unit/port/test_net: UNIT_WRAP = accept4 bind getaddrinfo freeaddrinfo
$(BUILD)/unit/port/test_cgroup: UNIT_WRAP = proc_read_text
$(BUILD)/unit/port/test_fs: UNIT_WRAP = fsync fdatasync sync_file_range
$(BUILD)/unit/replication/catchup/test_fetch_install: UNIT_WRAP = fetch_client_call fetch_client_ask_bytes fetch_client_take_bytes
$(BUILD)/unit/port/test_shm_large: UNIT_WRAP = madvise mmap
$(BUILD)/unit/storage/wal/test_mark $(BUILD)/unit/storage/test_kept_scans: UNIT_WRAP = clock_mono_ns
$(BUILD)/unit/storage/test_wait: UNIT_WRAP = net_signal_ready kvstore_applied clock_mono_ns proc_cpu_count
$(BUILD)/unit/storage/test_tidy $(BUILD)/unit/storage/test_extracts: UNIT_WRAP = clock_mono_ns
$(BUILD)/unit/postmaster/test_lock: UNIT_WRAP = clock_mono_ns child_poll
$(BUILD)/unit/libkv/test_addresses: UNIT_WRAP = getaddrinfo freeaddrinfo
$(BUILD)/unit/postmaster/test_pages: UNIT_WRAP = clock_mono_ns proc_shm_map_large proc_shm_unmap proc_shm_join \
	activity_memory reported_memory proc_shm_touch growing_parts
$(BUILD)/unit/libkv/test_faults $(BUILD)/unit/libkv/test_sessions: UNIT_WRAP = clock_mono_ns nanosleep
UNIT_WRAP_LD = $(UNIT_WRAP:%=-Wl,--wrap=%)
define unit_rule
$(BUILD)/unit/$(1)/%: $(obj)/src/test/unit/$(1)/%.o $(call archives_to,$(2)) $$(TEST_LIB)
	@mkdir -p $$(@D)
	$$(CC) $$(LDFLAGS_KVD) $$(LDFLAGS) $$(UNIT_WRAP_LD) -o $$@ $$< $$(TEST_LIB) $(call archives_to,$(2)) $$(CMOCKA_LIBS) $$(CODEC_LIBS) $$(LIBS_LUA) $$(LDLIBS_KVD)
endef
$(foreach r,$(filter-out replication/raft,$(ROOMS)),$(eval $(call unit_rule,$(r),$(r))))
$(foreach r,$(PARTS_backend),$(eval $(call unit_rule,$(r),backend)))

# Raft once more, with the mistakes that can be switched on (bug.h), for what has to notice them.
bugs = $(BUILD)/bugs
RAFT_BUGS_OBJ = $(patsubst %.c,$(bugs)/%.o,$(wildcard src/replication/raft/*.c))
$(bugs)/%.o: %.c GNUmakefile
	@mkdir -p $(@D)
	$(CC) $(CFLAGS_KVD) $(CFLAGS) $(CPPFLAGS_KVD) -DKVD_BUGS $(CPPFLAGS) -MMD -MP -c -o $@ $<
EXTRA_dir_src_test_unit_replication_raft = -DKVD_BUGS -Isrc/replication/raft
RAFT_STORIES = $(wildcard src/test/unit/replication/raft/test_*.c)
RAFT_TRACE_OBJ = $(patsubst %.c,$(obj)/%.o,$(filter-out $(RAFT_STORIES),$(wildcard src/test/unit/replication/raft/*.c)))
$(RAFT_STORIES:src/test/unit/%.c=$(BUILD)/unit/%): $(BUILD)/unit/%: $(obj)/src/test/unit/%.o $(RAFT_TRACE_OBJ) $(RAFT_BUGS_OBJ) $(call archives_to,common)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ $(CMOCKA_LIBS) $(LDLIBS_KVD)
EXTRA_dir_src_test_unit_libkv = -Isrc/interfaces/libkv
EXTRA_dir_src_test_unit_kvctl = -Isrc/interfaces/libkv -Isrc/bin/kvctl
# Its tests look inside: the library's own objects instead of the archive.
$(BUILD)/unit/libkv/%: $(obj)/src/test/unit/libkv/%.o $(patsubst %.c,$(pic)/%.o,$(LIBKV_SRC)) $(TEST_LIB) $(call archives_to,port)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) $(UNIT_WRAP_LD) -Wl,--wrap=conn_open -o $@ $^ $(CMOCKA_LIBS) $(LDLIBS_KVD)
$(BUILD)/unit/kvctl/%: $(obj)/src/test/unit/kvctl/%.o $(filter-out %/main.o,$(KVCTL_OBJS)) $(FE_UTILS) $(KVCTL_LIBKV)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ $(CMOCKA_LIBS) $(EDIT_LIBS) $(CODEC_LIBS) $(LDLIBS_KVD)
EXTRA_dir_src_test_unit_launcher = -Isrc/bin/kvd-redis-server
$(BUILD)/unit/launcher/%: $(obj)/src/test/unit/launcher/%.o $(obj)/src/bin/kvd-redis-server/start_plan.o $(call archives_to,common)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ $(CMOCKA_LIBS) $(LDLIBS_KVD)

# Programs of the TAP suites: a checker of histories, and a recorder on the shipped client library.
TEST_PROGRAMS = $(BUILD)/test/kvlin $(BUILD)/test/kvrecord $(BUILD)/test/enginebench $(BUILD)/test/kvtunnel
TEST_PROGRAMS += $(BUILD)/test/kvlocker
TEST_PROGRAMS += $(BUILD)/test/kvcaller
# The table of Redis commands, from which `make reference` updates doc/reference.
TEST_PROGRAMS += $(BUILD)/test/kvcommands
EXTRA_dir_src_test_commands = -Isrc/backend/resp
$(BUILD)/test/kvcommands: $(call objs_of,src/test/commands) $(call archives_to,backend/resp)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ $(CODEC_LIBS) $(LIBS_LUA) $(LDLIBS_KVD) $(LIBS)
.PHONY: reference
reference: $(bin)/kvctl $(BUILD)/test/kvcommands
	@src/tools/reference $^
# TLS for clients that do not speak it.
$(BUILD)/test/kvtunnel: $(call objs_of,src/test/tunnel) $(call archives_to,port)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ $(LDLIBS_KVD)
# The engine without what stands above it.
$(BUILD)/test/enginebench: $(call objs_of,src/test/bench) $(call archives_to,storage)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ $(CODEC_LIBS) $(LDLIBS_KVD)
$(BUILD)/test/kvlin: $(call objs_of,src/test/lin) $(call archives_to,port)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ $(LDLIBS_KVD)
EXTRA_dir_src_test_record = -Isrc/interfaces/libkv
EXTRA_dir_src_test_moves = -DKVD_BUGS
$(BUILD)/test/kvrecord: $(call objs_of,src/test/record) $(lib)/libkv.a $(call archives_to,port)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ -Wl,--no-as-needed $(LDLIBS_KVD)
# What processes, connections and syncs cost alone, for contrib/kvbench.
$(BUILD)/test/bare: $(call objs_of,src/test/bare) $(call archives_to,port)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ $(LDLIBS_KVD)
# The workloads of contrib/kvbench/bench_cache.
$(BUILD)/test/kvtrace: $(call objs_of,src/test/trace) $(call archives_to,port)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ $(LDLIBS_KVD) -lm
# Load by the shipped client library, for contrib/kvbench/bench_cluster.
EXTRA_dir_src_test_load = -Isrc/interfaces/libkv
$(BUILD)/test/kvload: $(call objs_of,src/test/load) $(lib)/libkv.a $(call archives_to,port)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ -Wl,--no-as-needed $(LDLIBS_KVD)
# Leases and locks by the shipped client library, for t/locks.
EXTRA_dir_src_test_caller = -Isrc/interfaces/libkv
$(BUILD)/test/kvcaller: $(call objs_of,src/test/caller) $(lib)/libkv.a
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ -Wl,--no-as-needed $(LDLIBS_KVD)
EXTRA_dir_src_test_locker = -Isrc/interfaces/libkv
$(BUILD)/test/kvlocker: $(call objs_of,src/test/locker) $(lib)/libkv.a
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ -Wl,--no-as-needed $(LDLIBS_KVD)
EXTRA_dir_src_test_unit_lin = -Isrc/test/lin
$(BUILD)/unit/lin/%: $(obj)/src/test/unit/lin/%.o $(filter-out %/kvlin.o,$(call objs_of,src/test/lin)) $(call archives_to,port)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ $(CMOCKA_LIBS) $(LDLIBS_KVD)

# The engine on a simulated disk, beside a model. Time, sleep, chance and memory are the test's: they are replaced at
# link time, and so is what a known mistake is made in.
MODEL_WRAP = malloc calloc realloc wal_segment_write clock_mono_ns clock_wall_ms procslot_sleep proc_random pick_config wal_retire_segments wal_segment_sync \
	wal_record_check manifest_crc lsm_flush_ranges lsm_compact lsm_compact_down keep_rule lsm_get epoch_min epoch_safe memtable_get \
	wal_sync_backlog wal_sync_below wal_defer_allows wal_defer_nap
EXTRA_dir_src_test_model = -Isrc/test/lib
MODEL_WRAP += value_gc_begin value_gc_free
$(BUILD)/test/kvmodel: $(call objs_of,src/test/model) $(TEST_LIB) $(call archives_to,storage)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) $(MODEL_WRAP:%=-Wl,--wrap=%) -o $@ $^ $(CODEC_LIBS) $(LDLIBS_KVD)

# Fuzzers, one for each decoder: src/test/fuzz/fuzz_NAME.c. LIBFUZZER=1 (clang): with its libFuzzer and what the code
# covers; else with a driver of our own, which only mutates.
LIBFUZZER ?=
ifneq ($(LIBFUZZER),)
CFLAGS_KVD += -fsanitize=fuzzer-no-link
FUZZ_MAIN = -fsanitize=fuzzer
else
FUZZ_MAIN = $(obj)/src/test/fuzz/driver.o
endif
FUZZERS = $(patsubst src/test/fuzz/%.c,$(BUILD)/fuzz/%,$(wildcard src/test/fuzz/fuzz_*.c))
EXTRA_dir_src_test_fuzz = -Isrc/test/lib -Isrc/test/lin -Isrc/test/model
FUZZ_PARTS = $(obj)/src/test/fuzz/common.o $(if $(LIBFUZZER),,$(FUZZ_MAIN)) $(TEST_LIB) $(call archives_to,backend/grpc)
$(BUILD)/fuzz/fuzz_history: $(obj)/src/test/lin/history.o
EXTRA_src_test_fuzz_fuzz_files = -Isrc/interfaces/libkv -Isrc/bin/kvctl
$(BUILD)/fuzz/fuzz_files: $(patsubst %,$(obj)/src/bin/kvctl/%.o,$(addprefix files/,csv records records_csv) \
	lines records_json records_tsv words) $(obj)/src/interfaces/libkv/type_name.o
EXTRA_src_test_fuzz_fuzz_watch_page = -Isrc/interfaces/libkv
$(BUILD)/fuzz/fuzz_watch_page: $(patsubst %,$(obj)/src/interfaces/libkv/%.o,encode watch_cursor watch_page)
$(BUILD)/fuzz/fuzz_client $(BUILD)/fuzz/fuzz_redis: $(obj)/src/test/fuzz/here.o $(filter-out %/main.o,$(call objs_of,src/test/model))
$(BUILD)/fuzz/fuzz_client $(BUILD)/fuzz/fuzz_redis: FUZZ_WRAP = $(MODEL_WRAP:%=-Wl,--wrap=%) -Wl,--wrap=child_signal \
	-Wl,--wrap=client_sleep
$(BUILD)/fuzz/%: $(obj)/src/test/fuzz/%.o $(FUZZ_PARTS)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) $(FUZZ_WRAP) -o $@ $(filter %.o,$^) $(filter-out $(obj)/%,$(FUZZ_MAIN)) $(TEST_LIB) $(call archives_to,backend/grpc) $(CODEC_LIBS) $(LIBS_LUA) $(LDLIBS_KVD)

# Short: so many inputs each, always the same (FUZZ_SECONDS, if not 0, ends it earlier). Long: by libFuzzer under sanitizers, if $(CLANG) has it, else by ours.
FUZZ_SEED ?= 1
FUZZ_RUNS ?= 100000
FUZZ_SECONDS ?= 0
SOAK_FUZZ_SECONDS ?= 600
CLANG ?= clang-22
.PHONY: fuzz fuzz-soak fuzz-libfuzzer
fuzz:
	@$(MAKE) --no-print-directory -j$(JOBS) $(FUZZERS:$(BUILD)/fuzz/%=run-%)
run-fuzz_%: $(BUILD)/fuzz/fuzz_%
	@$(call limit,$$((1800 + $(FUZZ_SECONDS)))) $< --seed $(FUZZ_SEED) --runs $(FUZZ_RUNS) --seconds $(FUZZ_SECONDS)
# What anyone can send: twice as many inputs; each goes in twice.
run-fuzz_client: FUZZ_RUNS = 200000
# Each input has 16,384 registers.
run-fuzz_hll run-fuzz_stream: FUZZ_RUNS = 10000
fuzz-soak: $(FUZZERS)
	@if printf 'int LLVMFuzzerTestOneInput(const char *p, long n);\nint LLVMFuzzerTestOneInput(const char *p, long n)\n{ return p != 0 && n < 0; }' | \
		$(CLANG) -x c -fsanitize=fuzzer,address,undefined -o $(BUILD)/fuzz/probe - 2>$(BUILD)/fuzz/probe.log; \
	then $(MAKE) --no-print-directory CC=$(CLANG) SANITIZE=address,undefined LIBFUZZER=1 BUILD=$(BUILD)-libfuzzer \
		SEED_FUZZERS=$(abspath $(BUILD))/fuzz fuzz-libfuzzer; \
	else $(MAKE) --no-print-directory fuzz FUZZ_SEED=$(SOAK_FIRST) FUZZ_RUNS=1000000000 FUZZ_SECONDS=$(SOAK_FUZZ_SECONDS); fi
fuzz-libfuzzer: $(FUZZERS)
	@set -e; for f in $^; do n=$${f##*/}; mkdir -p $(BUILD)/corpus/$$n; $(SEED_FUZZERS)/$$n --write $(BUILD)/corpus/$$n; \
		$$f -max_total_time=$(SOAK_FUZZ_SECONDS) -print_final_stats=1 $(BUILD)/corpus/$$n; done

# The processes of a node as threads, under the thread sanitizer: everything is compiled once more for it.
ifneq ($(THREADS),)
CPPFLAGS_KVD += -DKVD_THREADS -include src/test/threads/fence.h
endif
THREADS_OPS ?= 1500
THREADS_SEEDS ?= 1
$(BUILD)/test/kvthreads: $(call objs_of,src/test/threads) $(call archives_to,storage)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ $(CODEC_LIBS) $(LDLIBS_KVD)
.PHONY: tsan tsan-run
tsan:
	@if echo 'int main(void) { return 0; }' | $(CC) -x c -fsanitize=thread -o /dev/null - 2>/dev/null; \
	then $(MAKE) --no-print-directory -j$(JOBS) SANITIZE=thread OPT='-O1 -g1' THREADS=1 BUILD=$(BUILD)-threads tsan-run; \
	else echo "tsan: skipped, $(CC) has no thread sanitizer"; fi
tsan-run: $(BUILD)/test/kvthreads
	@set -e; for s in $$(seq $(THREADS_SEEDS)); do TSAN_OPTIONS=halt_on_error=1:exitcode=66 \
		$(call limit,$$((600 + $(THREADS_OPS) / 10))) $< $(THREADS_OPS) $$s; done

# The simulator: its own objects and its own copy of the Raft room, with the mistakes of bug.h compiled in.
sim = $(BUILD)/sim
SIM_OBJ = $(patsubst %.c,$(sim)/%.o,$(wildcard src/test/sim/*.c) $(wildcard src/replication/raft/*.c))
$(sim)/%.o: %.c GNUmakefile
	@mkdir -p $(@D)
	$(CC) $(CFLAGS_KVD) -O2 $(CFLAGS) $(CPPFLAGS_KVD) -DKVD_BUGS -D_DEFAULT_SOURCE $(CPPFLAGS) -MMD -MP -c -o $@ $<
$(sim)/kvsim: $(SIM_OBJ) $(call archives_to,common)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ $(LDLIBS_KVD)
# Moves of ranges between shards: the same for the table of ranges and the mover.
MOVES_OBJ = $(patsubst %.c,$(sim)/%.o,$(wildcard src/test/moves/*.c) $(wildcard src/shard/*.c))
$(sim)/kvmoves: $(MOVES_OBJ) $(call archives_to,port)
	$(CC) $(LDFLAGS_KVD) $(LDFLAGS) -o $@ $^ $(LDLIBS_KVD)
SIM_SEEDS ?= 400
MOVES_SEEDS ?= 4000
SIM_STEPS ?= 20000
SOAK_SEEDS ?= 100000
SOAK_STEPS ?= 50000
ifeq ($(SOAK_FIRST),)
export SOAK_FIRST := $(shell date +%s)
endif
.PHONY: sim sim-quick soak model
sim-quick: $(sim)/kvsim $(sim)/kvmoves
	@$(sim)/kvsim --seeds 20 --steps $(SIM_STEPS)
	@$(sim)/kvmoves --seeds 200
sim: $(sim)/kvsim $(sim)/kvmoves
	@$(sim)/kvsim --regressions src/test/sim/regressions --seeds $(SIM_SEEDS) --steps $(SIM_STEPS)
	@$(sim)/kvsim --bugs
	@$(sim)/kvmoves --seeds $(MOVES_SEEDS)
	@$(sim)/kvmoves --first 1798710218 --seeds 1
	@$(sim)/kvmoves --bugs

# Fixed seeds, so that a change that breaks nothing stays green; soak takes others.
MODEL_SEEDS ?= 500
MODEL_CUTS ?= 1000
SOAK_CUTS ?= 100000
SOAK_SECONDS ?= 3600
SOAK_PERCENT ?= 100
soak_share = $$((($(1) * $(SOAK_PERCENT) + 99) / 100))
kvmodel = $(BUILD)/test/kvmodel
MODEL_PARTS = model power deferred install io malloc damage mistakes
ARGS_model = --seeds $(MODEL_SEEDS)
ARGS_power = --cuts $(MODEL_CUTS)
ARGS_deferred = --cuts $(MODEL_CUTS)
ARGS_install = --seeds 150
.PHONY: $(MODEL_PARTS:%=kvmodel-%)
$(MODEL_PARTS:%=kvmodel-%): kvmodel-%: $(kvmodel)
	@$(kvmodel) $* $(ARGS_$*)
model:
	@$(MAKE) --no-print-directory -j$(JOBS) --output-sync $(MODEL_PARTS:%=kvmodel-%)

soak: test-deps $(sim)/kvsim $(sim)/kvmoves $(kvmodel)
	@echo "soak: repeat with SOAK_FIRST=$(SOAK_FIRST)"
	@$(MAKE) --no-print-directory lint ANALYZE_SINCE=$(LINT_SINCE)
	@$(MAKE) --no-print-directory mistakes
	@$(MAKE) --no-print-directory unit-soak
	@$(kvmodel) model --first $(SOAK_FIRST) --seconds $(SOAK_SECONDS)
	@$(kvmodel) power --first $(SOAK_FIRST) --cuts $(SOAK_CUTS)
	@$(kvmodel) deferred --first $(SOAK_FIRST) --cuts $(call soak_share,20000)
	@$(kvmodel) install --first $(SOAK_FIRST) --seeds $(call soak_share,20000)
	@$(kvmodel) io --first $(SOAK_FIRST) --seeds $(call soak_share,100)
	@$(kvmodel) malloc --first $(SOAK_FIRST) --seeds $(call soak_share,100)
	@$(kvmodel) damage --first $(SOAK_FIRST) --seeds $(call soak_share,20)
	@$(MAKE) --no-print-directory fuzz-soak
	@$(MAKE) --no-print-directory tsan THREADS_OPS=20000 THREADS_SEEDS=$(call soak_share,100)
	@$(sim)/kvsim --first $(SOAK_FIRST) --seeds $(SOAK_SEEDS) --steps $(SOAK_STEPS)
	@$(sim)/kvmoves --first $(SOAK_FIRST) --seeds $(call soak_share,5000000)
	@$(MAKE) --no-print-directory lto
	@KVD_SOAK=1 $(MAKE) --no-print-directory tap
	@KVD_TEST_PATHS=no-pool $(MAKE) --no-print-directory tap TESTS=t/programs
	@$(MAKE) --no-print-directory arm64-tap

# `make unit-storage/wal`: build and run one room's unit tests. (A pattern rule would not match the slash.)
UNIT_ROOMS = $(sort $(patsubst src/test/unit/%/,%,$(dir $(UNIT_SRC))))
unit_bins_of = $(patsubst src/test/unit/%.c,$(BUILD)/unit/%,$(wildcard src/test/unit/$(1)/test_*.c))
define unit_room_rule
.PHONY: unit-$(1)
unit-$(1): $(call unit_bins_of,$(1))
	@set -e; for t in $$^; do echo "== $$$$t"; $$$$t; done
endef
$(foreach r,$(UNIT_ROOMS),$(eval $(call unit_room_rule,$(r))))
.PHONY: unit-replication
unit-replication: $(patsubst %,unit-%,$(filter replication/%,$(UNIT_ROOMS)))

# Libraries and Perl, which each test needs. Servers and their clients are installed only by test-deps.
deps-for-tests:
	@src/tools/test_deps
.PHONY: test-deps
test-deps: deps-for-tests
	@src/tools/test_deps peers
	@src/tools/test_deps npm
	@src/tools/test_deps s3
	@src/tools/test_deps world

layers:
	@src/tools/check_layers
	@src/tools/mistakes --check

# Each mistake of src/test/mistakes has to fail its test. ROWS chooses some, by their names or rules.
.PHONY: mistakes suite-programs
suite-programs: $(TEST_PROGRAMS) all
mistakes: deps-for-tests
	@MAKE='$(MAKE) --no-print-directory -j$(JOBS)' src/tools/mistakes $(BUILD) $(ROWS)

# Formatter and linter judge files that were added after LINT_SINCE. Older files keep the form that they have.
LINT_SINCE = 333f0fa
# The linter's search of all paths takes nine tenths of its time. It reads the files that have changed since this
# commit, up to which each file has passed it. `make soak` has it read all of them.
ANALYZE_SINCE = 29e2502d0
CLANG_FORMAT ?= clang-format-22
CLANG_TIDY ?= clang-tidy-22
files_of_diff = $(sort $(shell git diff --name-only $(1); git ls-files --others --exclude-standard))
ADDED_SOURCES = $(filter %.c %.h,$(call files_of_diff,-M --diff-filter=A $(LINT_SINCE)))
LINT_FILES = $(if $(filter lint%,$(MAKECMDGOALS)),$(ADDED_SOURCES))
TIDY_RUNS = $(patsubst %,tidy-%,$(filter %.c,$(LINT_FILES)))
TSC ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/kvd-test/node_modules/.bin/tsc
.PHONY: lint lint-run lint-sources lint-page $(TIDY_RUNS)
lint: deps-for-tests
	@src/tools/test_deps lint
	@git rev-parse -q --verify '$(LINT_SINCE)^{commit}' >/dev/null || \
		{ echo "lint: commit $(LINT_SINCE) is not here; this needs a clone with its history" >&2; exit 1; }
	@$(MAKE) --no-print-directory -j$(JOBS) --output-sync lint-run
# The console's scripts say their types in comments.
lint-page:
	@$(TSC) -p $(PAGE)
lint-run: lint-sources lint-page
lint-sources: $(TIDY_RUNS)
	@$(if $(LINT_FILES),$(CLANG_FORMAT) --dry-run -Werror $(LINT_FILES))
	@echo "lint: $(words $(LINT_FILES)) files passed"
$(TIDY_RUNS): tidy-%:
	@$(CLANG_TIDY) --quiet $$({ test -n '$(NO_ANALYSIS)' || git cat-file blob $(ANALYZE_SINCE):$* 2>/dev/null | cmp -s - $*; } && \
		echo '--checks=-clang-analyzer-*') \
		$* -- $(filter-out -Wno-tsan,$(CFLAGS_KVD)) $(CFLAGS) $(CPPFLAGS_KVD) $(CPPFLAGS) $(call extra_of,$*) 2>/dev/null

# The checks that most often refuse a change. They read the files that differ from the commit SINCE.
# For more than 20 files of C, the analysis of paths would take minutes, so it is left to `make lint`.
SINCE ?= $(shell git merge-base HEAD '@{upstream}' 2>/dev/null || git merge-base HEAD main 2>/dev/null || echo HEAD)
CHANGED = $(call files_of_diff,--diff-filter=d $(SINCE))
# These compare the documents, and the suites' lists of commands, with the programs.
PRECOMMIT_TESTS = t/091_documents.t t/092_lists.t t/093_reference.t t/security/access.t t/redis/missing.t \
	$(if $(filter src/bin/kvctl/%,$(CHANGED)),t/kvctl/arguments.t t/install/completion.t) \
	$(if $(filter src/tools/%,$(CHANGED)),t/090_tools.t t/094_mistakes.t)
.PHONY: precommit precommit-layers precommit-suites
precommit:
	@git rev-parse -q --verify '$(SINCE)^{commit}' >/dev/null && git cat-file -e $(LINT_SINCE) || \
		{ echo "precommit: this needs a clone with the commits $(SINCE) and $(LINT_SINCE)" >&2; exit 1; }
	@src/tools/test_deps lint
	@$(MAKE) --no-print-directory -j$(JOBS) --output-sync --keep-going precommit-layers precommit-suites lint-sources \
		$(if $(filter $(PAGE)/%,$(CHANGED)),lint-page) LINT_FILES='$(filter $(CHANGED),$(ADDED_SOURCES))' \
		NO_ANALYSIS=$(if $(word 21,$(filter %.c,$(CHANGED))),yes)
	@echo "precommit: passed"
precommit-layers:
	@src/tools/check_layers . --changed $(CHANGED)
	@src/tools/mistakes --check
precommit-suites: all $(BUILD)/test/kvcommands
	@KVD_BIN=$(abspath $(bin)) KVD_BUILD=$(abspath $(BUILD)) $(PROVE) $(PROVE_FLAGS) -It $(PRECOMMIT_TESTS)

UNIT_RUNS = $(UNIT_BIN:$(BUILD)/unit/%=run-unit-%)
.PHONY: $(UNIT_RUNS)
$(UNIT_RUNS): run-unit-%: $(BUILD)/unit/%
	@echo "== $<"; $(call limit,600) $< 2>&1
# Seeds that have failed, as PROGRAM.SEED.
UNIT_SEEDS = storage/test_changes_random.2000001 lin/test_lin_random.1798771856
$(UNIT_SEEDS:%=seed-%): seed-%: $(addprefix $(BUILD)/unit/,$(basename $(UNIT_SEEDS)))
	@echo "== $*"; KVD_SEED=$(subst .,,$(suffix $*)) $(call limit,600) $(BUILD)/unit/$(basename $*) 2>&1
# The programs that take seconds. `make check` leaves them out.
SLOW_UNIT_RUNS = $(addprefix run-unit-, \
	backend/ops/test_op_txn backend/ops/test_txn_ranges libkv/test_faults libkv/test_sessions lin/test_lin_random \
	replication/catchup/test_fetch_install replication/members/test_membership replication/members/test_votefile \
	replication/peer/test_peers storage/lsm/test_growth storage/lsm/test_lsm storage/lsm/test_manifest \
	storage/lsm/test_ranges storage/sstable/test_damage storage/sstable/test_limits storage/sstable/test_table \
	storage/sstable/test_values storage/test_backlog storage/test_dead_runs storage/test_estimate \
	storage/test_kvstore storage/test_ranges storage/test_replica storage/test_sessions storage/test_tidy \
	storage/test_extracts storage/test_touch storage/test_wait storage/wal/test_append storage/wal/test_direct storage/wal/test_gate \
	storage/wal/test_recover types/test_list)
.PHONY: unit-quick unit-slow
unit: CHOSEN = $(UNIT_RUNS) $(UNIT_SEEDS:%=seed-%)
unit-quick: CHOSEN = $(filter-out $(SLOW_UNIT_RUNS),$(UNIT_RUNS))
unit-slow: CHOSEN = $(filter $(SLOW_UNIT_RUNS),$(UNIT_RUNS)) $(UNIT_SEEDS:%=seed-%)
unit unit-quick unit-slow: deps-for-tests
	@$(MAKE) --no-print-directory -j$(JOBS) --output-sync --keep-going $(CHOSEN)

# Unit tests that make random choices (src/test/lib/seed.h), with other seeds. A test may go through many from its own on.
SOAK_UNIT_SEEDS ?= 100
.PHONY: unit-soak
unit-soak: deps-for-tests
	@set -e; mkdir -p $(BUILD); runs=$$(grep -l 'lib/seed.h' $(UNIT_SRC) | sed 's,^src/test/unit/\(.*\)\.c$$,run-unit-\1,'); \
	for s in $$(seq $(SOAK_FIRST) 1000 $$(($(SOAK_FIRST) + 1000 * $(SOAK_UNIT_SEEDS) - 1))); do \
		echo "unit-soak: seed $$s"; \
		KVD_SEED=$$s $(MAKE) --no-print-directory -j$(JOBS) --output-sync $$runs >$(BUILD)/unit-soak.log 2>&1 || \
			{ cat $(BUILD)/unit-soak.log; exit 1; }; \
	done

# Suites that take long by $(BUILD)/logs/times. They come first, or else the last one would run alone, and those that
# compute stand between those that wait. `make check` leaves them out.
LONG_TESTS = $(patsubst %,t/%.t, \
	upgrade/fixtures crossing/crossing programs/planned_work programs/retries programs/spread \
	cluster/exactly_once shards/exactly_once programs/failovers programs/silent_machine \
	cluster/false_alarms cluster/deadlines etcd/check_perf backup/sets soak/failed_seeds \
	shards/split_history shards/spread \
	shards/events cluster/given_up security/login backup/changing_shards cluster/leader_gone security/login_recheck etcd/patroni \
	soak/rolling_upgrade soak/month backup/archive backup/moves 215_linearizable 218_sessions_failover backup/slow_remote \
	backup/long_archive etcd/loop soak/histories locks/kvctl backup/cluster backup/restore_keys backup/backup \
	backup/archive_boundaries backup/full_disk backup/least_right backup/restore_some 212_catch_up 218_full_ring \
	redis/large_strings redis/chunked_strings programs/bloom_filter shards/divided_databases shards/spread_databases \
	102_full_disk 100_log_damage 002_crash crossing/default_version crossing/value_size collections/random \
	401_kvctl_load shards/links etcd/compare etcd/failover 003_limits backup/stories backup/remote \
	backup/remote_shards backup/remote_replace http/console_page http/console_shards http/console collections/import \
	collections/ways_in locks/stalled_disks pool/limits redis/bounds redis/shares redis/size_limits redis/tidy \
	redis/live_sizes process/small_volume process/stop_points process/contention_waiters shards/second_loss shards/safe_moves \
	scripts/bounds scripts/neighbours security/least_rights security/quotas etcd/import_snapshot \
	watch/redis_failover pool/follower_down pool/many_clients pool/hot_keys pool/spread \
	cluster/follower_reads cluster/stale_reads cluster/lost_region cluster/lost_shards \
	cluster/late_reruns cluster/late_arrivals shards/half_done_pipeline process/container_memory collections/large_removals redis/key_counts redis/costs pool/silence pool/large cluster/closed_port)
TESTS ?= $(LONG_TESTS) $(filter-out $(LONG_TESTS) t/deploy/%,$(sort $(wildcard t/*.t t/*/*.t contrib/*/t/*.t)))
# A suite that hangs fails, so that the others are still reported. It ends its own servers, so only it gets the signal.
suite_limit = $(if $(TIMEOUT),$(if $(KVD_SOAK),,$(TIMEOUT) --foreground -k 30 $(shell expr 1800 \* $(or $(KVD_PATIENCE),1))))
run_suite = --exec 'src/tools/time_suite $(BUILD)/logs/times $(suite_limit) perl -It'
# A make of its own builds, so that it finds the libraries that were installed just now.
$(BUILD)/logs:
	@mkdir -p $@
tap stress: deps-for-tests | $(BUILD)/logs
	@$(MAKE) --no-print-directory suite-programs
	@KVD_BIN=$(abspath $(bin)) KVD_BUILD=$(abspath $(BUILD)) $(if $(filter stress,$@),src/tools/stress $(N)) \
		$(PROVE) $(PROVE_FLAGS) $(run_suite) -It -r $(TESTS)
.PHONY: stress
stress: N ?= 30

# The same for machines with 64-bit ARM processors, where a compiler for them is installed. Suites run it under qemu:
# that finds wrong sizes, alignment and byte order, but no wrong order of memory accesses, since this machine has a
# stricter one. Checkers and recorders are this machine's own.
# Debian's cross compiler is too old for C23, so clang compiles, with that one's libraries and linker.
ARM64 = aarch64-linux-gnu
# Programs that do not run are not optimized, which saves more than half of the time.
ARM64_OPT = $(if $(filter arm64-tap,$(MAKECMDGOALS)),-O2,-O0)
ARM64_BUILD = $(BUILD)-arm64$(ARM64_OPT)
# No suites of the Redis protocol: they expect the floats of x86, and counts that take longer than 50 ms under emulation.
ARM64_TESTS = t/001_start.t t/002_crash.t t/004_malformed.t t/005_examples.t t/200_bootstrap.t t/210_failover.t t/http/values.t
.PHONY: arm64 arm64-tap
arm64:
	@mkdir -p $(BUILD); command -v $(CLANG) >/dev/null && command -v $(ARM64)-gcc >/dev/null || \
		{ echo "arm64: skipped, $(CLANG) or $(ARM64)-gcc is not installed"; exit 0; }; \
	$(MAKE) --no-print-directory -j$(JOBS) CC='$(CLANG) --target=$(ARM64)' \
		LD=$(ARM64)-ld AR=$(ARM64)-ar OBJCOPY=$(ARM64)-objcopy \
		HOSTCC='$(CC)' PKG_CONFIG=false SANITIZE= OPT=$(ARM64_OPT) BUILD=$(ARM64_BUILD) all >$(BUILD)/arm64.log 2>&1 || \
		{ tail -n 30 $(BUILD)/arm64.log >&2; exit 1; }; \
	echo "arm64: built"
arm64-tap: arm64 $(TEST_PROGRAMS)
	@command -v qemu-aarch64-static >/dev/null || { echo "arm64: not run, qemu-aarch64-static is not installed"; exit 0; }; \
	mkdir -p $(ARM64_BUILD)/emulated/bin; ln -sfn $(abspath $(BUILD))/test $(ARM64_BUILD)/emulated/test; \
	for p in $(notdir $(PROGRAMS)); do \
		printf '#!/bin/sh\nexec qemu-aarch64-static -L /usr/$(ARM64) %s "$$@"\n' $(abspath $(ARM64_BUILD))/bin/$$p \
			>$(ARM64_BUILD)/emulated/bin/$$p; chmod +x $(ARM64_BUILD)/emulated/bin/$$p; \
	done; \
	KVD_BIN=$(abspath $(ARM64_BUILD))/emulated/bin KVD_BUILD=$(abspath $(ARM64_BUILD)) $(PROVE) -j1 -It $(ARM64_TESTS)

# Another C library, and the POSIX fallbacks instead of Linux' own calls. Without musl-gcc it is the fallbacks alone.
# Of the build with musl and Linux' calls only src/port differs. Checkers and recorders are the usual build's.
# This build also has the assertions of KV_DEBUG, for which the suites of the pool and the shards are here.
# Those find processes by their titles, which the fallback does not set. So the two builds swap proc_title.c.
POSIX_BUILD = $(BUILD)-posix
POSIX_TESTS = t/210_failover.t t/collections/queue_faults.t t/locks/fenced_counter.t t/process/orphans.t \
	t/watch/redis_failover.t $(patsubst %,t/%.t,pool/answers pool/early_wake pool/waits shards/moves shards/forwarding)
# musl-gcc only adds options to the compiler in REALGCC.
posix_make = REALGCC='$(CC)' $(MAKE) --no-print-directory -j$(JOBS) CC="$$(command -v musl-gcc || echo '$(CC)')" HOSTCC='$(CC)' \
	PKG_CONFIG=false SANITIZE= OPT=-O0 CPPFLAGS='$(CPPFLAGS) -DKV_DEBUG'
.PHONY: posix
posix: | $(BUILD)/logs
	@command -v musl-gcc >/dev/null || echo "posix: skipped, musl-gcc is not installed, so only the fallbacks are tried"
	@$(MAKE) --no-print-directory -s -j$(JOBS) $(TEST_PROGRAMS)
	@$(posix_make) -s BUILD=$(POSIX_BUILD)/linux EXTRA_src_port_proc_title=-U__linux__ \
		$(POSIX_BUILD)/linux/lib/libkvd_port.a
	@$(posix_make) -s BUILD=$(POSIX_BUILD) POSIX_ONLY=yes EXTRA_src_port_proc_title=-D__linux__ \
		$(PROGRAMS:$(BUILD)/%=$(POSIX_BUILD)/%)
	@ln -sfn $(abspath $(BUILD))/test $(POSIX_BUILD)/test
	@KVD_BIN=$(abspath $(POSIX_BUILD))/bin KVD_BUILD=$(abspath $(POSIX_BUILD)) $(PROVE) $(PROVE_FLAGS) $(run_suite) \
		--timer -It $(POSIX_TESTS)

# The packages and the image are built with LTO=1. Objects do not depend on that flag, so the folder has to be clean.
# Checkers and recorders are the usual build's.
LTO_BUILD = $(BUILD)-lto
.PHONY: lto
lto: | $(BUILD)/logs
	@$(MAKE) --no-print-directory -s -j$(JOBS) all $(TEST_PROGRAMS)
	@rm -rf $(LTO_BUILD)
	@$(MAKE) --no-print-directory -s -j$(JOBS) LTO=1 SANITIZE= BUILD=$(LTO_BUILD) all
	@ln -s $(abspath $(BUILD))/test $(LTO_BUILD)/test
	@KVD_BIN=$(abspath $(LTO_BUILD))/bin KVD_BUILD=$(abspath $(LTO_BUILD)) $(PROVE) $(PROVE_FLAGS) $(run_suite) \
		--directives --timer -It -r $(TESTS)

# `make check` runs what is quick, and `make check-world` everything. check-slow is the difference.
SLOW_TESTS = $(LONG_TESTS) $(wildcard t/1*.t t/2*.t t/3*.t t/cluster/*.t t/install/*.t \
	t/monitoring/*.t t/process/*.t t/programs/*.t t/shards/*.t t/soak/*.t contrib/*/t/*.t)
SLOW_TESTS += $(shell grep '^t/' t/slow_suites)
SLOW_TESTS += $(shell grep -l Kvd::Release t/*/*.t) # they build the last release
# It runs the suites of t/promises, even if they are slow.
LEFT_OUT_TESTS = $(filter-out $(shell grep '^t/' t/promises),$(SLOW_TESTS))
# Further stages that only compute, for check-world.
BESIDE ?=
stages = src/tools/run_stages $(BUILD)/logs $(MAKE)
.PHONY: check-world check-slow test-programs suites suites-quick suites-slow
test-programs:
	@$(MAKE) --no-print-directory -j$(JOBS) all $(UNIT_BIN) $(TEST_PROGRAMS) $(sim)/kvsim $(sim)/kvmoves
# SHORTER=yes leaves out the suites of t/costly_suites, and says so.
COSTLY_TESTS = $(if $(SHORTER),$(shell grep '^[a-z]' t/costly_suites))
suites: CHOSEN = $(filter-out $(COSTLY_TESTS),$(TESTS))
suites-quick: CHOSEN = $(filter-out $(LEFT_OUT_TESTS),$(TESTS))
suites-slow: CHOSEN = $(filter $(LEFT_OUT_TESTS),$(TESTS))
suites suites-quick suites-slow:
	@test $@ != suites || test -z '$(SHORTER)' || echo 'suites: skipped, the $(words $(COSTLY_TESTS)) of t/costly_suites (SHORTER)'
	@$(MAKE) --no-print-directory tap TESTS='$(CHOSEN)' PROVE_FLAGS='$(PROVE_FLAGS) --directives --timer'
check: deps-for-tests
	@$(stages) test-programs unit-quick suites-quick --beside layers sim-quick
check-slow: test-deps
	@$(stages) test-programs unit-slow suites-slow posix tsan --beside sim model fuzz
check-world: test-deps
	@$(stages) test-programs unit suites posix tsan --beside layers sim model fuzz $(BESIDE)

# The last release's own suites for the protocols, kvctl and the settings, against today's programs. Its tree is kept
# out of the reach of git, so that its suites build no earlier releases.
RELEASED_TESTS = $(patsubst %,t/%.t,001_start 004_malformed 005_examples 006_commands 203_sessions 400_kvctl_commands \
	402_kvctl_control 403_kvctl_shell cluster/saved_settings process/reload process/unix_socket install/doctor \
	$(addprefix redis/,acl advertised_address answers before_login client_states clients cluster connections expired \
		followers info keys missing newer pause pipelines protocol queued_commands sentinel transactions versions) \
	$(addprefix collections/,blocking commands cursors dump import keys lists sorted_sets streams) \
	$(addprefix http/,clients forward framing keys own_ports plus protocol requests scan short_form transactions values) \
	$(addprefix etcd/,calls guards http2 ports probes users watch_messages) \
	$(addprefix watch/,events history kvctl long_poll notifications redis_dialogs redis_pubsub) \
	scripts/answers scripts/commands locks/binary locks/http locks/libkv security/access security/user_commands \
	monitoring/metrics $(addprefix shards/,advice balance kind_of_client redis_refusals spanning wait) pool/answers \
	$(addprefix launcher/,directives fixtures serving takeover)) t/kvctl
LAST_RELEASE = $(shell perl -It -MKvd::Release -e 'print Kvd::Release::LAST')
.PHONY: check-released
check-released: deps-for-tests
	@git cat-file -e '$(LAST_RELEASE)^{commit}' || \
		{ echo "check-released: commit $(LAST_RELEASE) is not here; this needs a clone with its history" >&2; exit 1; }
	@$(MAKE) --no-print-directory -j$(JOBS) all $(TEST_PROGRAMS)
	@rm -rf $(BUILD)/released && mkdir $(BUILD)/released && git archive $(LAST_RELEASE) | tar -x -C $(BUILD)/released
	@KVD_BIN=$(abspath $(bin)) KVD_BUILD=$(abspath $(BUILD)) GIT_CEILING_DIRECTORIES=$(abspath $(BUILD)) \
		src/tools/check_released -j $$((2 * $(JOBS))) $(BUILD)/released t/released_differences \
		$(if $(filter file,$(origin TESTS)),$(RELEASED_TESTS),$(TESTS))

# The manual's recipes and power cuts, in a guest under qemu. It needs root, and is no part of check-world.
.PHONY: check-deploy
check-deploy: deps-for-tests
	@src/tools/test_deps peers
	@src/tools/test_deps deploy
	@$(MAKE) --no-print-directory -j$(JOBS) all
	prove -j1 -v t/deploy/*.t
