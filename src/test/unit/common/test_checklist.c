/* test_checklist.c - each rule is silent on a healthy node, and reports its own fault alone. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "common/checklist.h"

#define DAY_MS UINT64_C(86400000)
#define NOW_MS (1000 * DAY_MS)

static Checklist node;
static char found[4096], last_fix[FINDING_TEXT];

static void
note(void *arg, const ChecklistFinding *f)
{
	size_t len = strlen(found);

	(void) arg;
	assert_true(f->fix[0] != '\0' && f->text[0] != '\0');
	assert_non_null(strstr(CHECKLIST_NAMES, f->check));
	memcpy(last_fix, f->fix, sizeof last_fix);
	snprintf(found + len, sizeof found - len, "%s %s", severity_name(f->severity), f->check);
}

static int
make_healthy(void **state)
{
	(void) state;
	config_init();
	config.tls = TLS_REQUIRE;
	config.peer_port = 1;
	snprintf(config.peer_secret_file, sizeof config.peer_secret_file, "secret");
	node = (Checklist){ .address = "db1",
						.settings = &config,
						.now_ms = NOW_MS,
						.known = UINT32_MAX,
						.alarm = "",
						.report = note,
						.members = 3,
						.member = { { "n1", "db10:1", "", .voter = true },
									{ "n2", "db1:1", "", .voter = true },
									{ "n3", "db3:1", "", .voter = true },
									{ "n4", "db4:1", "", .voter = true } } };
	checklist_take_metric(&node, "auth.mode", 2);
	checklist_take_metric(&node, "backup.last_ms", NOW_MS);
	checklist_take_metric(&node, "latency.log_sync_count", 100);
	checklist_take_metric(&node, "memory.limit", 4096 * MB);
	checklist_take_metric(&node, "metadata.bytes_total", 100);
	checklist_take_metric(&node, "replication.leader_known", 1);
	checklist_take_metric(&node, "space.free", 1000);
	checklist_take_metric(&node, "system.files_max", 524288);
	checklist_take_metric(&node, "values.bytes", 100 * MB);
	return 0;
}

/* The node is healthy again afterwards. */
static void
expect_findings(const char *wanted)
{
	found[0] = '\0';
	checklist_run(&node);
	assert_string_equal(found, wanted);
	make_healthy(NULL);
}

static void
metrics_at_their_bounds(void **state)
{
	static const struct {
		const char *metric;
		uint64_t good, bad;
		const char *finding;
	} cases[] = {
		{ "audit.failing", 0, 1, "problem audit" },
		{ "auth.mode", 2, 1, "warning logins" },
		{ "backup.archive_seen_ms", NOW_MS - 600000, NOW_MS - 600001, "problem backups" },
		{ "backup.last_ms", NOW_MS - 2 * DAY_MS, NOW_MS - 2 * DAY_MS - 1, "problem backups" },
		{ "backup.last_ms", NOW_MS + 1, 0, "warning backups" },
		{ "clock.error_ms", 0, 2001, "problem clocks" },
		{ "latency.log_sync_ns_p99", 99999999, 100000000, "warning disks" },
		{ "memory.mapped", 3200 * MB, 3300 * MB, "warning memory" },
		{ "metadata.bytes_used", 80, 81, "problem memory" },
		{ "pool.connections", 13000, 13200, "warning connections" },
		{ "process.backends", 820, 821, "warning connections" },
		{ "replication.leader_known", 1, 0, "problem nodes" },
		{ "replication.leader_port_closed", 0, 7400, "problem nodes" },
		{ "replication.level", 8, 7, "problem nodes" },
		{ "space.level", 0, 1, "warning space" },
		{ "values.dead_bytes", 10 * MB - 1, 10 * MB, "advice space" },
		{ "system.files_max", 17408, 17407, "warning system" },
		{ "system.processes_max", 1088, 1087, "warning system" },
		{ "tls.expires_s", (NOW_MS + 14 * DAY_MS) / 1000, NOW_MS / 1000 + 1, "problem certificates" },
		{ "tls.expires_s", 0, 1, "problem certificates" },
	};

	(void) state;
	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		checklist_take_metric(&node, cases[i].metric, cases[i].good);
		expect_findings("");
		checklist_take_metric(&node, cases[i].metric, cases[i].bad);
		expect_findings(cases[i].finding);
	}
}

static void
settings(void **state)
{
	static const char *const cases[][3] = {
		{ "tls", "on", "warning tls" },
		{ "tls", "certificate", "" },
		{ "peer_secret_file", "", "warning secret" },
		{ "peer_auth", "prefer", "warning secret" },
		{ "peer_tls", "off", "warning secret" },
		{ "peer_tls", "prefer", "warning secret" },
		{ "peer_tls", "require", "" },

		{ "disk_reserve", "0", "warning space" },
	};

	(void) state;
	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		assert_int_equal(config_assign(cases[i][0], cases[i][1], &config), ST_OK);
		expect_findings(cases[i][2]);
	}
}

static void
members(void **state)
{
	(void) state;
	node.members = 4;
	expect_findings("warning voters");
	node.member[2].voter = false;
	expect_findings("warning voters");
	node.member[2].peer_address = "db1:2";
	expect_findings("warning voters");
	node.member[2].down = true;
	expect_findings("problem nodes");
	assert_non_null(strstr(last_fix, "setup replace"));
	node.member[1].down = node.member[2].down = true;
	expect_findings("problem nodesproblem nodes");
	assert_non_null(strstr(last_fix, "A majority"));
	node.member[2].trouble = "it has a damaged table";
	expect_findings("problem nodes");
	node.alarm = "contents differ";
	expect_findings("problem data");
}

static void
a_missing_metric_is_unchecked(void **state)
{
	Checklist only = { 0 };

	(void) state;
	checklist_take_metric(&only, "system.files_max", 0);
	node.known &= ~only.known;
	expect_findings("unchecked system");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(metrics_at_their_bounds),
		cmocka_unit_test(settings),
		cmocka_unit_test(members),
		cmocka_unit_test(a_missing_metric_is_unchecked),
	};

	return cmocka_run_group_tests(tests, make_healthy, NULL);
}
