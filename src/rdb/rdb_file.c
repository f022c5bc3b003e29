/*
 * rdb_file.c - what surrounds values: the records of a file, and the end of a DUMP payload. Pure.
 *
 * kvd reads Redis' dump files (RDB) and the payloads of RESTORE, so that data can come from Redis (rdb/rdb.h). Both
 * encode values alike, so only their frames are here. A file has a header, records that begin with an *opcode* or a
 * type, and a checksum. A payload is one value, then a version and a checksum.
 */
#include "rdb_internal.h"

#define HEADER_SIZE 9
#define PAYLOAD_TRAILER 10 /* The trailer is a version and a checksum. */
#define VERSION_WITH_CHECKSUM 5
#define VERSION_REDIS_8_8 14

/* ---- payloads */

int
rdb_payload_version(Slice body)
{
	return get_u16(body.data + body.len);
}

static uint64_t
payload_checksum(Slice payload)
{
	return get_u64(payload.data + payload.len - 8);
}

static Status
open_payload(Slice payload, bool needs_checksum, Slice *body)
{
	if (payload.len < PAYLOAD_TRAILER)
		return rdb_damaged("the payload");
	*body = slice_of(payload.data, payload.len - PAYLOAD_TRAILER);
	if ((needs_checksum || payload_checksum(payload) != 0) &&
		rdb_crc64(0, slice_of(payload.data, payload.len - 8)) != payload_checksum(payload))
		return status_fail(ST_CORRUPT, "the checksum of the payload is wrong");
	return rdb_payload_version(*body) > 0 ? ST_OK : status_fail(ST_BAD_VERSION, "its format has version 0");
}

Status
rdb_open_any_payload(Slice payload, Slice *body)
{
	return open_payload(payload, false, body);
}

Status
rdb_open_payload(Slice payload, Slice *body)
{
	int version;

	KV_TRY(open_payload(payload, true, body));
	version = rdb_payload_version(*body);
	if (version <= rdb_newest_version(version))
		return ST_OK;
	return status_fail(ST_BAD_VERSION, "its format has version %d, and kvd knows none after %d", version,
					   rdb_newest_version(version));
}

/* Returns the nearest RDB version that every release of kvd accepts. */
static int
portable_version(int version)
{
	if (rdb_is_valkey(version))
		return RDB_VERSION_VALKEY;
	return version < VERSION_REDIS_8_8 ? version : VERSION_REDIS_8_8;
}

const char *
rdb_payload_lacks(Slice payload)
{
	int version;

	if (payload.len <= PAYLOAD_TRAILER)
		return NULL;
	version = rdb_payload_version(slice_of(payload.data, payload.len - PAYLOAD_TRAILER));
	return version > portable_version(version) ? rdb_encoding_refusal(version, payload.data[0]) : NULL;
}

Status
rdb_reseal_payload(Slice *payload, Buf *memory)
{
	Slice body = slice_of(payload->data, payload->len - PAYLOAD_TRAILER);
	int version = rdb_payload_version(body);

	if (version == portable_version(version) && payload_checksum(*payload) != 0)
		return ST_OK;
	KV_TRY(buf_set(memory, body));
	KV_TRY(rdb_seal(memory, (uint16_t) portable_version(version)));
	*payload = slice_buf(memory);
	return ST_OK;
}

/* ---- files */

static Status
read_header(RdbReader *r)
{
	uint8_t bytes[HEADER_SIZE] = { 0 };
	Slice header = slice_of(bytes, sizeof bytes);
	Status st = rdb_read_raw(r, bytes, sizeof bytes);
	size_t name = slice_has_prefix(header, slice_str("REDIS"))    ? strlen("REDIS")
				  : slice_has_prefix(header, slice_str("VALKEY")) ? strlen("VALKEY")
																  : 0;
	uint64_t version;

	if (st != ST_OK && st != ST_CORRUPT)
		return st;
	if (memcmp(bytes, (uint8_t[HEADER_SIZE]){ 0 }, sizeof bytes) == 0)
		return status_fail(
			ST_CORRUPT,
			"it is not an RDB file: it is empty or begins with zeros, as after a full disk, a power "
			"failure or a failed copy. Replace it by a backup, or move it away to go without its keys");
	if (name == 0 || !integer_parse_u64(slice_of(bytes + name, sizeof bytes - name), &version))
		return status_fail(ST_CORRUPT,
						   "it is not an RDB file, which begins with REDIS or VALKEY. If Valkey has written "
						   "it with rdbcompression lz4, set rdbcompression yes there and run SAVE");
	if (version == 0)
		return status_fail(ST_BAD_VERSION, "its format has version 0");
	r->version = (int) version;
	r->crc = rdb_crc64(0, header);
	return ST_OK;
}

/*
 * Reads the file's checksum, and returns CORRUPT if it is wrong. A checksum of 0 means that the server has computed
 * none.
 */
static Status
read_checksum(RdbReader *r)
{
	uint64_t computed = r->crc, stored = 0;

	if (r->version >= VERSION_WITH_CHECKSUM)
		KV_TRY(rdb_read_u64(r, &stored));
	if (stored == 0 || stored == computed || r->ignores_checksum)
		return ST_OK;
	return status_fail(ST_CORRUPT, "the checksum is wrong");
}

Status
rdb_skip_module_values(RdbReader *r)
{
	uint8_t number[8];
	uint64_t kind;

	do {
		KV_TRY(rdb_read_length(r, &kind));
		if (kind == MODULE_SIGNED || kind == MODULE_UNSIGNED)
			KV_TRY(rdb_skip_lengths(r, 1));
		else if (kind == MODULE_FLOAT || kind == MODULE_DOUBLE)
			KV_TRY(rdb_read_raw(r, number, kind == MODULE_FLOAT ? 4 : 8));
		else if (kind == MODULE_STRING)
			KV_TRY(rdb_read_string(r, &r->block));
		else if (kind != MODULE_END)
			return rdb_damaged("the data of a module");
	} while (kind != MODULE_END);
	return ST_OK;
}

static Status
read_deadline(RdbReader *r, size_t bytes, int64_t unit_ms, RdbRecord *record)
{
	uint8_t number[8] = { 0 };
	int64_t at;

	KV_TRY(rdb_read_raw(r, number, bytes));
	at = rdb_signed(slice_of(number, bytes)) * unit_ms;
	record->expire_ms = at < 0 ? 0 : at;
	return ST_OK;
}

static Status
read_database(RdbReader *r)
{
	uint64_t n;

	KV_TRY(rdb_read_length(r, &n));
	if (n > INT32_MAX)
		return rdb_damaged("the number of a database");
	r->database = (int) n;
	return ST_OK;
}

static Status
read_property(RdbReader *r)
{
	Slice name;
	uint64_t n = 0;

	KV_TRY(rdb_read_string(r, &r->first));
	KV_TRY(rdb_read_string(r, &r->second));
	name = slice_buf(&r->first);
	r->keydb_deadlines += slice_eq(name, slice_str("keydb-subexpire-when"));
	r->has_slots |= slice_eq(name, slice_str("slot-info"));
	if (!integer_parse_u64(slice_buf(&r->second), &n))
		return ST_OK;
	if (slice_eq(name, slice_str("ctime")))
		r->made_s = n;
	if (slice_eq(name, slice_str("repl-stream-db")))
		r->selected = (int) (n & INT32_MAX);
	r->is_base |= n != 0 && slice_eq(name, slice_str("aof-base"));
	r->begins_commands |= r->is_base || (n != 0 && slice_eq(name, slice_str("aof-preamble")));
	return ST_OK;
}

static Status
fail_unknown(uint8_t first)
{
	return status_fail(ST_BAD_VERSION, "it has a record of kind %u, which kvd does not know; try a newer kvd",
					   first);
}

/*
 * Reads the name that follows a record's first byte. Another server's opcode looks like the type of a key, so a missing
 * name after an unknown byte is not reported as damage.
 */
static Status
read_name(RdbReader *r, uint8_t first)
{
	Status st = rdb_read_string(r, &r->key);
	bool known = rdb_knows_encoding(r->version, first) || first == RDB_FUNCTION;

	return !known && (st == ST_CORRUPT || st == ST_VALUE_TOO_LARGE) ? fail_unknown(first) : st;
}

/* Handles an opcode below OPCODE_SLOT_INFO, which only one of Redis and Valkey has. */
static Status
read_own_opcode(RdbReader *r, uint8_t opcode)
{
	if (rdb_is_valkey(r->version))
		return opcode != OPCODE_SLOT_IMPORT_VALKEY
				   ? fail_unknown(opcode)
				   : status_fail(
						 ST_BAD_VERSION,
						 "Valkey has saved it while it imported a slot; save it again after that migration");
	switch (opcode) {
	case OPCODE_ENTERPRISE_IDLE:
		return rdb_skip_lengths(r, 1);
	case OPCODE_TEMPLATE:
		return rdb_read_template(r);
	case OPCODE_KEY_METADATA:
		return status_fail(
			ST_BAD_VERSION,
			"a module has given metadata to a key, which kvd cannot keep; remove that metadata in Redis");
	default:
		return fail_unknown(opcode);
	}
}

static bool
is_opcode(const RdbReader *r, uint8_t first)
{
	return first >= OPCODE_FIRST || (first == OPCODE_ENTERPRISE_IDLE && !rdb_is_valkey(r->version));
}

/* Handles an opcode that gives the caller no record of its own. */
static Status
read_opcode(RdbReader *r, uint8_t opcode, RdbRecord *record)
{
	switch (opcode) {
	case OPCODE_SLOT_INFO:
		r->has_slots = true;
		return rdb_skip_lengths(r, 3);
	case OPCODE_SIZES:
		return rdb_skip_lengths(r, 2);
	case OPCODE_IDLE:
		return rdb_skip_lengths(r, 1);
	case OPCODE_FREQUENCY:
		return rdb_read_byte(r, &opcode);
	case OPCODE_MODULE_DATA:
		KV_TRY(rdb_skip_lengths(r, 1)); /* This is the module's id. */
		return rdb_skip_module_values(r);
	case OPCODE_PROPERTY:
		return read_property(r);
	case OPCODE_EXPIRE_MS:
		return read_deadline(r, 8, 1, record);
	case OPCODE_EXPIRE:
		return read_deadline(r, 4, 1000, record);
	case OPCODE_DATABASE:
		return read_database(r);
	default:
		return read_own_opcode(r, opcode);
	}
}

Status
rdb_read_record(RdbReader *r, RdbRecord *record)
{
	uint8_t first;

	*record = (RdbRecord){ .kind = RDB_END, .expire_ms = -1 };
	if (r->version == 0)
		KV_TRY(read_header(r));
	for (;;) {
		KV_TRY(rdb_read_byte(r, &first));
		if (first == OPCODE_END)
			return read_checksum(r);
		if (!is_opcode(r, first) || first == RDB_FUNCTION)
			break;
		KV_TRY(read_opcode(r, first, record));
	}
	KV_TRY(read_name(r, first));
	record->kind = first == RDB_FUNCTION ? RDB_LIBRARY : RDB_KEY;
	record->name = slice_buf(&r->key);
	record->database = r->database;
	record->encoding = first;
	return ST_OK;
}
