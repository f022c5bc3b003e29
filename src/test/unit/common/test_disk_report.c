/* test_disk_report.c - the parts always add up, each member gets its row, and slowed writers are explained. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/disk_report.h"

static void
parts_add_up(void **)
{
	DiskFigures f = { .number = { [DISK_VOLUME] = 1000,
								  [DISK_FREE] = 400,
								  [DISK_NEEDED] = 150,
								  [DISK_FILES] = 350,
								  [DISK_LOG] = 40,
								  [DISK_DATA] = 300,
								  [DISK_DEAD] = 70 } };
	const uint64_t usual[DISK_PARTS] = { 230, 70, 40, 10, 250, 150, 250 };
	const uint64_t compressed[DISK_PARTS] = { 60, 0, 40, 0, 500, 150, 250 };
	DiskReport r;

	disk_report(&f, &r);
	for (int i = 0; i < DISK_PARTS; i++)
		assert_int_equal(r.part[i].bytes, usual[i]);
	f.number[DISK_FILES] = 100;
	disk_report(&f, &r);
	for (int i = 0; i < DISK_PARTS; i++)
		assert_int_equal(r.part[i].bytes, compressed[i]);
}

static void
members_get_rows(void **)
{
	DiskFigures f = { 0 };
	DiskReport r;

	disk_take_figure(&f, "disk.space.keeps.history", 0);
	disk_take_figure(&f, "disk.space.keeps.follower", 500);
	disk_take_figure(&f, "disk.space.turn.follower", TURN_NEXT);
	disk_take_figure(&f, "disk.space.keeps.of_a_later_release", 7);
	disk_take_figure(&f, "disk.kept_for.follower.a.example", 900);
	disk_take_figure(&f, "disk.kept_for.follower.b", 20);
	disk_report(&f, &r);
	assert_int_equal(r.keepers, 3);
	assert_string_equal(r.keeper[0].member, "a.example");
	assert_int_equal(r.keeper[0].bytes, 500);
	assert_string_equal(r.keeper[1].gives_way, "next");
	assert_int_equal(r.keeper[1].bytes, 20);
	assert_string_equal(r.keeper[2].text, "of_a_later_release");
}

static void
slowed_writers_are_explained(void **)
{
	static const char *const steps[][2] = {
		{ "disk.write.rate_limit", "until flushes and compactions have caught up." },
		{ "disk.space.write_rate", "while space is being freed." },
		{ "disk.space.set_aside.copy", "so that the room lasts for a joining member." },
		{ "disk.space.set_aside.backup", "so that the room lasts for a backup." },
	};
	DiskFigures f = { 0 };
	DiskReport r;

	for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
		disk_take_figure(&f, steps[i][0], 250000);
		disk_report(&f, &r);
		assert_string_equal(r.writers + sizeof "Writers are slowed to 250 kB a second,", steps[i][1]);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(parts_add_up),
		cmocka_unit_test(members_get_rows),
		cmocka_unit_test(slowed_writers_are_explained),
	};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
