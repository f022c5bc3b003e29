/* The log past the page cache: whole blocks, nothing of the log's end lost, and the page cache where it must be. */
#include "wal_test.h"

#include "common/prng.h"

#define SEGMENT 16384u
#define SEED 7

/* What was inserted, in order: records by their tags' lengths. */
static size_t lengths[40000];
static uint32_t records;

static void
insert(Prng *p)
{
	lengths[records] = prng_below(p, TEST_RECORD_MAX - WAL_HEADER_SIZE);
	wal_test_insert(records, lengths[records]);
	records++;
}

/* The files hold exactly what was inserted. */
static void
check_files(void)
{
	uint32_t seen = 0;
	WalReader *reader;
	WalRecord r;
	Status s;

	assert_ok(wal_reader_open(wal_first_lsn(&wal_test_control), wal_written(), &reader));
	while ((s = wal_reader_next(reader, &r)) == ST_OK) {
		if (r.header.kind != WAL_WRITE)
			continue;
		assert_true(seen < records);
		if (!wal_test_is(&r, seen, lengths[seen]))
			fail_msg("record %u of %u is another", seen, records);
		seen++;
	}
	assert_status(s, ST_NOT_FOUND);
	assert_int_equal(seen, records);
	wal_reader_close(reader);
}

static bool is_direct[1024]; /* by descriptor */
static int direct_writes;

static Status
note_open(const char *path, FsOpen how, int *fd)
{
	Status st = fs_posix.open(path, how, fd);

	if (st == ST_OK)
		is_direct[*fd] = how == FS_DIRECT;
	return st;
}

static Status
whole_blocks(int fd, const struct iovec *iov, int n, uint64_t off)
{
	if (!is_direct[fd])
		return fs_posix.pwritev(fd, iov, n, off);
	assert_int_equal(off % FS_BLOCK, 0);
	for (int i = 0; i < n; i++) {
		assert_int_equal((uintptr_t) iov[i].iov_base % FS_BLOCK, 0);
		assert_int_equal(iov[i].iov_len % FS_BLOCK, 0);
	}
	direct_writes++;
	return fs_posix.pwritev(fd, iov, n, off);
}

static void
need_direct(void)
{
	if (atomic_load(&wal_sh->direct) == 0) {
		print_message("this file system has no O_DIRECT\n");
		skip();
	}
}

/* The ring is written over many times, nodes start again, all of it with flushes that end within blocks. */
static void
test_nothing_is_lost(void **state)
{
	FsOps ops = fs_posix;
	WalRecovery rec;
	Prng p;

	(void) state;
	prng_seed(&p, SEED);
	for (int life = 0; life < 4; life++) {
		wal_test_start(&rec);
		need_direct();
		ops.open = note_open;
		ops.pwritev = whole_blocks;
		fs = &ops;
		wal_test_open();
		for (int i = 0; i < 400; i++) {
			for (uint64_t n = prng_below(&p, 8); n > 0; n--)
				insert(&p);
			wal_test_flush();
		}
		fs = &fs_posix;
		check_files();
	}
	assert_true(wal_written() > 4 * TEST_RING);
	assert_true(direct_writes > 1000);
}

/* What is behind the cut was in the block that is written next. */
static void
test_after_a_cut(void **state)
{
	WalRecovery rec;
	Lsn end = 0;
	Prng p;

	(void) state;
	prng_seed(&p, SEED);
	wal_test_start(&rec);
	need_direct();
	for (int round = 0; round < 50; round++) {
		int stuck;

		wal_test_open();
		for (int i = 0; i < 3; i++)
			insert(&p);
		end = wal_inserted();
		insert(&p);
		wal_release_ring(wal_commit());
		wal_test_flush();
		assert_true(wal_close_gate(1000, &stuck));
		atomic_store(&wal_sh->commit, end); /* as if this node were not alone */
		atomic_store(&wal_sh->released, end);
		assert_ok(wal_truncate(end));
		records--;
		check_files();
	}
	wal_test_start(&rec);
	assert_int_equal(rec.end, end);
	check_files();
}

static Status
refuse_direct(const char *path, FsOpen how, int *fd)
{
	return how == FS_DIRECT ? status_fail(ST_IO_ERROR, "no such thing") : fs_posix.open(path, how, fd);
}

static Status
refuse_block(int fd, const struct iovec *iov, int n, uint64_t off)
{
	(void) fd, (void) iov, (void) n, (void) off;
	return status_fail(ST_IO_ERROR, "no such thing");
}

/* File systems without it, some of which say so only at the write. */
static void
test_without(void **state)
{
	FsOps ops = fs_posix;
	WalRecovery rec;
	Prng p;

	(void) state;
	prng_seed(&p, SEED);
	for (int how = 0; how < 3; how++) {
		ops.open = how == 0 ? refuse_direct : fs_posix.open;
		ops.pwritev = how == 1 ? refuse_block : fs_posix.pwritev;
		config.wal_direct = how != 2;
		fs = &ops;
		wal_test_start(&rec);
		fs = &fs_posix;
		assert_int_equal(atomic_load(&wal_sh->direct), 0);
		wal_test_open();
		insert(&p);
		wal_test_flush();
		check_files();
	}
}

static int
setup(void **state)
{
	(void) state;
	records = 0;
	wal_test_dir(SEGMENT);
	return 0;
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_nothing_is_lost, setup, wal_test_teardown),
		cmocka_unit_test_setup_teardown(test_after_a_cut, setup, wal_test_teardown),
		cmocka_unit_test_setup_teardown(test_without, setup, wal_test_teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
