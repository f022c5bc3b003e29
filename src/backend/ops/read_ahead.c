/*
 * read_ahead.c - read-ahead for a command that goes through much of a collection (read_ahead.h). Runs in a backend.
 *
 * A large collection is stored as many entries, its *parts*, and one scan is much cheaper than a point read of each. So
 * parts that a command will probably read are copied by a scan. Whatever the copies lack is still a point read.
 *
 * A part is found by a number or by a name. The elements of a list are numbered. A hash, set or sorted set is a *table*
 * (types/table.h), whose fields are found by name. Each field also has a number, its *slot*, so that commands can go
 * through the fields: the part of a slot has the field's name, and the part of a field begins with its slot.
 *
 * There are two kinds of copies. The *window* has consecutive numbered parts, either elements or slots. It is filled
 * when a command reads nearby numbers one after another, or announces that it will, and it moves along with the reads.
 * The *rows* are copies of a table's fields, each with its name and value. They are made once, if a command announces
 * that it needs about half of the fields or more. Rows are indexed by slot, and on demand by name, so they answer reads
 * of both slots and fields.
 */
#include "read_ahead.h"

#include "backend/work.h"
#include "common/coding.h"
#include "common/hash.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "ipc/shortcut.h"
#include "storage/scan_credit.h"
#include "storage/part_keys.h"

/* A scan pays only for at least this many parts: it seeks in every level, whereas filters spare a point read most. */
#define PARTS_MIN 16
/*
 * A window is copied after STEPS_MIN reads in a row, each at most NEAR from the one before. It is AHEAD_FACTOR times as
 * long as that series of reads, but at most WINDOW_MAX. A read with PartRead.upcoming needs no such series.
 */
#define STEPS_MIN 8
#define NEAR UINT64_C(4)
#define AHEAD_FACTOR 4
#define WINDOW_MAX 256
#define WINDOW_BYTES_MAX ((size_t) 256 << 10)
#define PAUSE_READS 1024

#define ROWS_PER_SCAN 1024
#define ROW_BYTES_PER_SCAN ((size_t) 256 << 10)
#define ROWS_BLOCK_BYTES 32768
/* Extra room in the index of slots, because the snapshot may have more fields than the transaction sees. */
#define SLOTS_SPARE 1024
#define PREFETCH_SLOTS 8

/* The credit (storage/scan_credit.h) that a scan has at first, and what it earns for each point read that it saves. */
#define CREDIT_FIRST 64
#define CREDIT_OF_READ INT64_C(4)
/* The cost of one scanned part, in the units of backend/work.h. */
#define WORK_SCANNED (WORK_LOOK_UP / 16)
#define COPIES_PER_CHECK 64

typedef struct WindowPosition {
	/* The offset and length of a value in PartWindow.bytes. If `at` is 0, the window lacks that part. */
	uint32_t at, len;
} WindowPosition;

/* The copy of one field's part. `bytes` has the part's name, followed by the part's value. */
typedef struct CopiedRow {
	uint32_t value_len;
	uint8_t name_len;
	uint8_t bytes[];
} CopiedRow;

/* ---- scans and memory */

/* Opens a scan of the parts of the read's kind, from the name `from` up to `to`. An empty `to` means no upper bound. */
static Status
open_scan(const PartRead *read, Slice from, Slice to, int64_t *credit, Scan **scan)
{
	Buf first = { 0 }, end = { 0 };
	Status st = part_key_make(read->prefix, read->kind, from, &first);

	if (st == ST_OK)
		st = part_key_make(read->prefix, to.len > 0 ? read->kind : read->kind + 1, to, &end);
	if (st == ST_OK)
		st = kvstore_scan_open(&read->client->snapshot, slice_buf(&first), slice_buf(&end), false, false,
							   true, scan);
	if (st == ST_OK) {
		shortcut_count(SHORTCUT_ELEMENT_SCAN);
		kvstore_scan_keys_only(*scan);
		kvstore_scan_on_credit(*scan, credit);
	}
	buf_free(&first);
	buf_free(&end);
	return st;
}

/* Returns the name of the scanned part `e`: what follows the collection's prefix and the kind in its key. */
static Slice
name_in(const PartRead *read, const Entry *e)
{
	return slice_after(e->key, read->prefix.len + 1);
}

/*
 * Charges the memory that the read-ahead's window and rows now take to the running command's memory limit. Returns
 * whether that limit leaves room for `more` further bytes.
 */
static bool
has_room(ReadAhead *a, size_t more)
{
	size_t before = a->memory;

	a->memory = a->window.bytes.cap + a->rows.bytes + a->rows.by_slot.buf.cap + a->rows.by_name.buf.cap;
	work_hold_copies(before, a->memory);
	return work_has_room_for_copies(more);
}

void
read_ahead_free(ReadAhead *a)
{
	if (a->at != 0) {
		work_hold_copies(a->memory, 0);
		buf_free(&a->window.bytes);
		buf_free(&a->rows.by_slot.buf);
		buf_free(&a->rows.by_name.buf);
		arena_free(&a->rows.memory);
	}
	*a = (ReadAhead){ 0 };
}

/* ---- the window of numbered parts: slots and elements */

/*
 * Returns the entry that says where the window has the value of the part `number`. REQUIRES that the window's range
 * includes that number.
 */
static WindowPosition *
index_of_word(const PartWindow *w, uint64_t number)
{
	KV_DEBUG_ASSERT(number - w->first < w->span);
	return (WindowPosition *) (void *) w->bytes.data + (number - w->first);
}

/* Copies a scan's parts into the window. Returns NOT_FOUND if it has copied all, and BUSY if more would not pay. */
static Status
copy_numbered(PartWindow *w, const PartRead *read, Scan *scan, int64_t *credit)
{
	for (Entry e;; *credit += CREDIT_OF_READ) {
		KV_TRY(kvstore_scan_next(scan, &e));
		if (name_in(read, &e).len != PART_NUMBER_SIZE || (e.value.data == NULL && e.value.len > 0) ||
			w->bytes.len + e.value.len > WINDOW_BYTES_MAX)
			return ST_BUSY;
		KV_TRY(buf_append_slice(&w->bytes, e.value));
		*index_of_word(w, part_number_of(name_in(read, &e).data)) =
			(WindowPosition){ (uint32_t) (w->bytes.len - e.value.len), (uint32_t) e.value.len };
	}
}

/*
 * Replaces the window's contents by the parts numbered [first, first + span). If the scan gives up early, the next
 * PAUSE_READS reads outside of the window start no scan.
 */
static Status
fill_window(PartWindow *w, const PartRead *read, uint64_t first, uint64_t span)
{
	uint8_t from[PART_NUMBER_SIZE], to[PART_NUMBER_SIZE];
	int64_t credit = CREDIT_FIRST;
	Scan *scan = NULL;
	Status st;

	w->bytes.len = w->span = 0;
	KV_TRY(buf_reserve(&w->bytes, span * sizeof(WindowPosition)));
	w->bytes.len = span * sizeof(WindowPosition);
	memset(w->bytes.data, 0, w->bytes.len);
	w->first = first;
	w->span = span;
	KV_TRY(open_scan(read, part_number(first, from), part_number(first + span, to), &credit, &scan));
	st = copy_numbered(w, read, scan, &credit);
	kvstore_scan_close(scan);
	if (st != ST_NOT_FOUND && st != ST_BUSY)
		return st;
	w->pause = st == ST_BUSY ? PAUSE_READS : 0;
	return work_go_on(read->client, span * WORK_SCANNED + w->bytes.len);
}

/* Moves the window to a read outside of it, in the direction of the reads, unless copying has not paid lately. */
static Status
move_window(ReadAhead *a, const PartRead *read, uint64_t number)
{
	PartWindow *w = &a->window;
	bool is_announced = read->upcoming >= PARTS_MIN;
	uint64_t span = min_u64(is_announced ? read->upcoming : AHEAD_FACTOR * w->steps, WINDOW_MAX);

	if (w->pause > 0 || (!is_announced && w->steps < STEPS_MIN) || !has_room(a, WINDOW_BYTES_MAX)) {
		w->pause -= w->pause > 0;
		return ST_OK;
	}
	if (is_announced || w->rises)
		return fill_window(w, read, number, min_u64(span, UINT64_MAX - number));
	span = min_u64(span - 1, number) + 1;
	return fill_window(w, read, number - (span - 1), span);
}

/*
 * Answers the read of an element or a slot from the window, which may be moved first. Sets read->is_known only if the
 * window has that part.
 */
static Status
get_numbered(ReadAhead *a, PartRead *read, uint64_t number)
{
	const PartWindow *w = &a->window;

	if (number - w->first >= w->span)
		KV_TRY(move_window(a, read, number));
	read->is_known = number - w->first < w->span && index_of_word(w, number)->at != 0;
	if (read->is_known)
		read->value = slice_of(w->bytes.data + index_of_word(w, number)->at, index_of_word(w, number)->len);
	return ST_OK;
}

/* ---- the rows of a table */

/* Returns the buckets of an index of rows, by slot or by name. Each points to a row, or is NULL. */
static const CopiedRow **
rows_in(const Buf *index)
{
	return (const CopiedRow **) (void *) index->data;
}

/* Returns the number of buckets in an index of rows. */
static size_t
buckets_in(const Buf *index)
{
	return index->len / sizeof(CopiedRow *);
}

/* Returns the name of a copied field's part, which is the field itself, or a digest of a long field. */
static Slice
name_of(const CopiedRow *row)
{
	return slice_of(row->bytes, row->name_len);
}

/* Allocates an index of rows with `buckets` empty buckets. Returns false if there is no memory for it. */
static bool
make_index(ReadAhead *a, Buf *index, size_t buckets)
{
	size_t bytes = buckets * sizeof(CopiedRow *);

	if (!has_room(a, bytes) || buf_reserve(index, bytes) != ST_OK)
		return false;
	index->len = bytes;
	memset(index->data, 0, bytes);
	return true;
}

/* Copies one field. Returns BUSY if it cannot be kept. If the field is damaged, its point read reports that. */
static Status
keep_row(TableRows *t, Slice name, Slice value)
{
	Reader r = reader_of(value.data, value.data != NULL ? value.len : 0);
	uint64_t slot = t->has_slots ? read_varint(&r) : t->copied++;
	size_t size = sizeof(CopiedRow) + name.len + value.len;
	CopiedRow *row;

	if (!reader_ok(&r) || value.data == NULL || slot >= t->slots || name.len > SHORT_NAME_MAX ||
		size > ROWS_BLOCK_BYTES || rows_in(&t->by_slot.buf)[slot] != NULL ||
		(row = arena_alloc(&t->memory, size)) == NULL)
		return ST_BUSY;
	row->name_len = (uint8_t) name.len;
	row->value_len = (uint32_t) value.len;
	memcpy(row->bytes, name.data, name.len);
	memcpy(row->bytes + name.len, value.data, value.len);
	t->bytes += size;
	t->of_last_slot = rows_in(&t->by_slot.buf)[slot] = row;
	return ST_OK;
}

/*
 * Copies fields in one scan, starting after the last one that was kept. Returns NOT_FOUND if all are copied, BUSY if
 * more would not pay, and OK if another scan should follow.
 */
static Status
copy_rows(TableRows *t, const PartRead *read, int64_t *credit)
{
	uint8_t after[SHORT_NAME_MAX + 1] = { 0 };
	size_t len = 0, enough = t->bytes + ROW_BYTES_PER_SCAN;
	Scan *scan = NULL;
	Status st = ST_OK;
	Entry e;

	if (t->of_last_slot != NULL) {
		memcpy(after, t->of_last_slot->bytes, t->of_last_slot->name_len);
		len = t->of_last_slot->name_len + 1U;
	}
	KV_TRY(open_scan(read, slice_of(after, len), slice_of(NULL, 0), credit, &scan));
	for (int n = 0; st == ST_OK && n < ROWS_PER_SCAN && t->bytes < enough; n++) {
		st = kvstore_scan_next(scan, &e);
		if (st == ST_OK)
			st = keep_row(t, name_in(read, &e), e.value);
		*credit += 2 * CREDIT_OF_READ;
	}
	kvstore_scan_close(scan);
	return st;
}

/*
 * Copies the table's fields into rows, and indexes them by slot, for as long as memory allows and scanning pays. The
 * state becomes ROWS_ALL if all fields were copied, and otherwise ROWS_SOME.
 */
static Status
load_rows(ReadAhead *a, const PartRead *read)
{
	TableRows *t = &a->rows;
	int64_t credit = CREDIT_FIRST + (int64_t) t->slots / 2;
	Status st = ST_OK;

	t->state = ROWS_SOME;
	t->slots += read->client->txn != NULL ? SLOTS_SPARE : 0;
	t->memory.block_size = ROWS_BLOCK_BYTES;
	if (!make_index(a, &t->by_slot.buf, t->slots))
		return ST_OK;
	while (has_room(a, ROW_BYTES_PER_SCAN) && (st = copy_rows(t, read, &credit)) == ST_OK)
		KV_TRY(work_go_on(read->client, ROWS_PER_SCAN * WORK_SCANNED));
	if (st == ST_NOT_FOUND)
		t->state = ROWS_ALL;
	return st == ST_NOT_FOUND || st == ST_BUSY ? ST_OK : st;
}

/* Returns the bucket of a name in the index. The table's address seeds the hash, so no client can choose collisions. */
static const CopiedRow **
bucket_of_name(const TableRows *t, Slice name)
{
	size_t mask = buckets_in(&t->by_name.buf) - 1, i = hash64(name.data, name.len, (uintptr_t) t) & mask;
	const CopiedRow **index = rows_in(&t->by_name.buf);

	while (index[i] != NULL && !slice_eq(name_of(index[i]), name))
		i = (i + 1) & mask;
	return &index[i];
}

/*
 * Are all fields copied and indexed by name? Builds the index if needed. Only then can a field be known to be absent.
 */
static bool
knows_all_names(ReadAhead *a)
{
	TableRows *t = &a->rows;

	if (t->state != ROWS_ALL || t->by_name.buf.len > 0)
		return t->state == ROWS_ALL;
	if (!make_index(a, &t->by_name.buf, (size_t) 4 << (63 - __builtin_clzll(t->slots)))) {
		t->state = ROWS_SOME;
		return false;
	}
	for (const CopiedRow **row = rows_in(&t->by_slot.buf), **end = row + t->slots; row < end; row++)
		if (*row != NULL)
			*bucket_of_name(t, name_of(*row)) = *row;
	return true;
}

/*
 * Answers the read of a field from the copies. The first field stays a point read. So a command that reads each slot
 * before its field needs no index of names.
 */
static Status
get_field(ReadAhead *a, PartRead *read)
{
	const CopiedRow *row = a->rows.of_last_slot;

	if (a->rows.state == ROWS_WANTED)
		return load_rows(a, read);
	if (row == NULL || !slice_eq(name_of(row), read->name)) {
		if (!knows_all_names(a))
			return ST_OK;
		row = *bucket_of_name(&a->rows, read->name);
	}
	read->is_known = true;
	if (row == NULL)
		return ST_NOT_FOUND;
	read->value = slice_of(row->bytes + row->name_len, row->value_len);
	return ST_OK;
}

/*
 * Answers the read of a slot with the name of its field, and remembers the row, because that field is usually read
 * next. Returns false if no row has this slot.
 */
static bool
get_slot(TableRows *t, PartRead *read, uint64_t slot)
{
	const CopiedRow **row = rows_in(&t->by_slot.buf);

	if (!t->has_slots || slot >= buckets_in(&t->by_slot.buf) || row[slot] == NULL)
		return false;
	if (slot + PREFETCH_SLOTS < t->slots)
		__builtin_prefetch(row[slot + PREFETCH_SLOTS]);
	t->of_last_slot = row[slot];
	read->value = name_of(row[slot]);
	return read->is_known = true;
}

/* ---- reads */

void
read_ahead_expect(ReadAhead *a, uint64_t fields, uint64_t count, bool has_slots)
{
	if (a->rows.state == ROWS_UNWANTED && min_u64(fields, count) >= PARTS_MIN && fields >= count / 2)
		a->rows = (TableRows){ .state = ROWS_WANTED, .slots = count, .has_slots = has_slots };
}

bool
read_ahead_record(ReadAhead *a, const PartRead *read)
{
	PartWindow *w = &a->window;
	uint64_t number;

	if (!shortcut_is_on(SHORTCUT_ELEMENT_SCAN))
		return false;
	if (read->kind != PART_SLOT && read->kind != PART_ELEMENT)
		return read->kind == PART_FIELD && a->rows.state != ROWS_UNWANTED;
	number = part_number_of(read->name.data);
	if (number != w->last_read) {
		w->steps = number - w->last_read + NEAR <= 2 * NEAR ? w->steps + 1 : 0;
		w->rises = number > w->last_read;
		w->last_read = number;
	}
	return a->at != 0 || w->steps >= STEPS_MIN || read->upcoming >= PARTS_MIN;
}

Status
read_ahead_get(ReadAhead *a, PartRead *read)
{
	bool is_due = ++a->served % COPIES_PER_CHECK == 0;

	if (is_due)
		KV_TRY(work_go_on(read->client, WORK_LOOK_UP));
	/* Drop the copies if the command needs their memory by now, or if they are from another snapshot. */
	if ((is_due && !has_room(a, 0)) || (a->at != 0 && a->at != read->client->snapshot.at)) {
		read_ahead_free(a);
		return ST_OK;
	}
	a->at = read->client->snapshot.at;
	if (read->kind == PART_FIELD)
		return get_field(a, read);
	return get_slot(&a->rows, read, a->window.last_read) ? ST_OK : get_numbered(a, read, a->window.last_read);
}
