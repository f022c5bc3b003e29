/* test_config_memory.c - how `memory` and the machine's limits size the settings that are not set by name. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>

#include "common/config_memory.h"

#define GB (1024 * MB)
#define DEFAULT_PARTS (424 * MB)
#define LEAST_PARTS (176 * MB)

static void
start(const char *conf, int64_t total, int64_t address_space)
{
	config_init();
	config_set_limits((MemoryLimits){ total, address_space });
	assert_int_equal(config_apply(slice_str(conf), slice_str(""), false, NULL), ST_OK);
}

static ConfigSource
source_of(const char *name)
{
	ConfigItem item;

	config_item(config_find(name), &item);
	return item.source;
}

static void
test_enough_memory_changes_only_cache_and_metadata(void **state)
{
	static const int64_t limits[] = { 0, 768 * MB, 24 * GB, INT64_MAX };
	static const int64_t caches[] = { 128 * MB, 128 * MB, 6 * GB, 1024 * GB };

	(void) state;
	for (size_t i = 0; i < sizeof limits / sizeof *limits; i++) {
		start("", limits[i], limits[i]);
		for (int k = 0; k < config_count(); k++) {
			ConfigItem item;

			config_item(k, &item);
			if (k != config_find("block_cache_size") && k != config_find("metadata_size") &&
				strstr(item.name, "_memory") == NULL)
				assert_int_equal(item.source, SOURCE_DEFAULT);
		}
		assert_int_equal(config.block_cache_size, caches[i]);
		assert_int_equal(config.metadata_size, limits[i] > GB ? 2 * GB : 32 * MB);
		assert_int_equal(config.command_memory, limits[i] == 768 * MB ? 96 * MB : GB);
		assert_int_equal(config.user_memory, limits[i] == 768 * MB ? 192 * MB : 4 * GB);
		assert_int_equal(config_cache_follows_machine(), caches[i] > 128 * MB);
	}
	start("huge_pages = on", 24 * GB, 0);
	assert_int_equal(config.block_cache_size, 128 * MB);
	start("block_cache_size = 20GB\nmetadata_size = 32MB", 24 * GB, 0);
	assert_int_equal(config_memory_parts(&config), DEFAULT_PARTS - 128 * MB + 20 * GB);
	assert_int_equal(config.max_connections, 16384);
	assert_int_equal(config.max_backends, 1024);
}

static void
test_the_parts_fill_memory_and_stay_in_their_ranges(void **state)
{
	(void) state;
	for (int64_t mb = 199; mb <= 1024 * GB / MB; mb += 1 + mb / 50) {
		char conf[64];

		snprintf(conf, sizeof conf, "memory = %lldMB", (long long) mb);
		start(conf, 0, 0);
		assert_in_range(config_memory_parts(&config), (mb - 55) * MB, (mb - 29) * MB);
		assert_int_equal(config.wal_buffers, 72 * MB);
		assert_true(config.metadata_size >= 32 * MB);
		assert_true(config.disk_reserve >= (config.memtable_count + 1) * config.memtable_size + 128 * MB);
		for (int k = 0; k < config_count(); k++) {
			ConfigItem item;

			config_item(k, &item);
			assert_int_equal(config_check(item.name, item.value), ST_OK);
		}
	}
	start("memory = 1B", 0, 0);
	assert_int_equal(config_memory_parts(&config), LEAST_PARTS);
}

static void
test_named_settings_win_and_the_others_share_the_rest(void **state)
{
	(void) state;
	start("memory = 1GB\nblock_cache_size = 788MB", 0, 0);
	assert_int_equal(config.block_cache_size, 788 * MB);
	assert_in_range(config_memory_parts(&config), 980 * MB, 991 * MB);
	start("memory = 16GB\nmemtable_size = 64MB\nmetadata_size = 4MB", 0, 0);
	assert_int_equal(config.memtable_size, 64 * MB);
	assert_int_equal(config.metadata_size, 4 * MB);
	assert_int_equal(source_of("memtable_size"), SOURCE_FILE);
	assert_int_equal(source_of("block_cache_size"), SOURCE_MEMORY);
	start("memory = 16GB\ndisk_reserve = 0", 0, 0);
	assert_int_equal(config.disk_reserve, 0);
	start("memtable_count = 3\nmax_connections = 1024", 256 * MB, 0);
	assert_int_equal(config.memtable_count, 3);
	assert_int_equal(config.max_connections, 1024);
	assert_int_equal(config.max_backends, 1024);
}

static void
test_connections_get_what_the_parts_leave(void **state)
{
	(void) state;
	start("memory = 201MB", 0, 0);
	assert_int_equal(config.max_connections, 1024);
	assert_int_equal(config.max_backends, 1024);
	assert_int_equal(config.block_cache_size, 3 * MB);
	start("memory = 1GB", 0, 0);
	assert_int_equal(config.max_connections, 16384);
	start("memory = 445MB\nblock_cache_size = 128MB\nmemtable_size = 64MB\nmemtable_count = 3", 0, 0);
	assert_int_equal(config.max_connections, 1024);
	start("max_connections = 5000", 0, 0);
	assert_int_equal(config.max_backends, 5000);
	start("max_connections = 5000\nmax_backends = 100", 256 * MB, 0);
	assert_int_equal(config.max_backends, 100);
	start("max_backends = 20000", 0, 0);
	assert_int_equal(config.max_connections, 20000);
}

static void
test_a_limit_shrinks_the_defaults(void **state)
{
	(void) state;
	for (int64_t limit = 256 * MB; limit <= 640 * MB; limit += 16 * MB) {
		int64_t parts;

		start("", limit, 0);
		parts = config_memory_parts(&config);
		assert_in_range(parts, LEAST_PARTS, limit / 10 * 7);
		assert_in_range(config.max_backends, 137, (limit - parts) / (MB / 4));
		assert_in_range(config.max_connections, 1024, limit / 32768);
		start("", 24 * GB, limit);
		assert_int_equal(config_memory_parts(&config), parts);
		assert_int_equal(config.max_backends, 1024); /* each process has its own address space */
	}
}

static void
test_a_reload_keeps_the_sizes(void **state)
{
	int pending;

	(void) state;
	start("", 256 * MB, 0);
	assert_int_equal(config_apply(slice_str(""), slice_str(""), true, &pending), ST_OK);
	assert_int_equal(pending, 0);
	assert_int_equal(config_apply(slice_str("memory = 220MB"), slice_str(""), true, &pending), ST_OK);
	assert_true(pending > 0);
	assert_int_equal(config_memory_parts(&config), LEAST_PARTS);
}

static void
test_a_preview_is_what_the_next_start_gets(void **state)
{
	Config next;

	(void) state;
	start("memory = 200MB", 0, 0);
	assert_int_equal(config_preview("memory", "4GB", &next), ST_OK);
	assert_int_equal(config.memory, 200 * MB);
	start("memory = 4GB", 0, 0);
	assert_memory_equal(&next, &config, sizeof next);
	assert_int_equal(config_preview("block_cache_size", "3900MB", &next), ST_OK);
	start("memory = 4GB\nblock_cache_size = 3900MB", 0, 0);
	assert_memory_equal(&next, &config, sizeof next);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_enough_memory_changes_only_cache_and_metadata),
		cmocka_unit_test(test_the_parts_fill_memory_and_stay_in_their_ranges),
		cmocka_unit_test(test_named_settings_win_and_the_others_share_the_rest),
		cmocka_unit_test(test_connections_get_what_the_parts_leave),
		cmocka_unit_test(test_a_limit_shrinks_the_defaults),
		cmocka_unit_test(test_a_reload_keeps_the_sizes),
		cmocka_unit_test(test_a_preview_is_what_the_next_start_gets),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
