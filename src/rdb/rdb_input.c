/*
 * rdb_input.c - bytes, lengths and strings of Redis' format, and its checksum. Pure.
 *
 * RESTORE and kvctl import read data in RDB, the format of Redis' dumps. This is the lowest layer of that reader. It
 * takes its input in portions, so a file need not fit into memory. Any client can send these bytes, so no length
 * allocates memory before its bytes have come.
 */
#include "rdb_internal.h"

#define CRC64_POLYNOMIAL UINT64_C(0x95ac9329ac4bc9b5) /* This is Jones' polynomial, reflected. */

/* crc_table[k][b] is the checksum of the byte b and k zeros. It is filled before main(), so threads may share it. */
static uint64_t crc_table[8][256];

__attribute__((constructor)) static void
fill_crc_table(void)
{
	for (unsigned b = 0; b < 256; b++) {
		uint64_t crc = b;

		for (int bit = 0; bit < 8; bit++)
			crc = crc >> 1 ^ (crc & 1 ? CRC64_POLYNOMIAL : 0);
		crc_table[0][b] = crc;
	}
	for (int k = 1; k < 8; k++)
		for (unsigned b = 0; b < 256; b++)
			crc_table[k][b] = crc_table[k - 1][b] >> 8 ^ crc_table[0][crc_table[k - 1][b] & 0xff];
}

uint64_t
rdb_crc64(uint64_t crc, Slice bytes)
{
	size_t i = 0;

	for (; bytes.len - i >= 8; i += 8) {
		crc ^= get_u64(bytes.data + i);
		crc = crc_table[7][crc & 0xff] ^ crc_table[6][crc >> 8 & 0xff] ^ crc_table[5][crc >> 16 & 0xff] ^
			  crc_table[4][crc >> 24 & 0xff] ^ crc_table[3][crc >> 32 & 0xff] ^
			  crc_table[2][crc >> 40 & 0xff] ^ crc_table[1][crc >> 48 & 0xff] ^ crc_table[0][crc >> 56];
	}
	for (; i < bytes.len; i++)
		crc = crc >> 8 ^ crc_table[0][(crc ^ bytes.data[i]) & 0xff];
	return crc;
}

Status
rdb_damaged(const char *what)
{
	return status_fail(ST_CORRUPT, "%s is damaged", what);
}

void
rdb_reader_free(RdbReader *r)
{
	Buf *all[] = { &r->key,    &r->block, &r->packed,      &r->first,
				   &r->second, &r->pairs, &r->pending.buf, &r->template_names };

	for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
		buf_free(all[i]);
	key_table_free(&r->templates);
}

/* Takes at least one byte from the input, and at most `most`. Returns CORRUPT at the end of the input. */
static Status
take_some(RdbReader *r, uint64_t most, Slice *some)
{
	if (r->bytes.len == 0 && r->source != NULL)
		KV_TRY(r->source(r->arg, &r->bytes));
	if (r->bytes.len == 0)
		return status_fail(ST_CORRUPT, "the data ends too early");
	*some = slice_of(r->bytes.data, most < r->bytes.len ? (size_t) most : r->bytes.len);
	r->bytes = slice_of(r->bytes.data + some->len, r->bytes.len - some->len);
	r->offset += some->len;
	if (r->version != 0) /* The checksum of a payload is checked before it is read. */
		r->crc = rdb_crc64(r->crc, *some);
	return ST_OK;
}

Status
rdb_read_raw(RdbReader *r, void *out, size_t n)
{
	Slice some = { 0 };

	for (size_t at = 0; at < n; at += some.len) {
		KV_TRY(take_some(r, n - at, &some));
		if (some.len > 0)
			memcpy((uint8_t *) out + at, some.data, some.len);
	}
	return ST_OK;
}

Status
rdb_read_byte(RdbReader *r, uint8_t *byte)
{
	*byte = 0;
	return rdb_read_raw(r, byte, 1);
}

Status
rdb_read_u64(RdbReader *r, uint64_t *n)
{
	uint8_t bytes[8] = { 0 };

	KV_TRY(rdb_read_raw(r, bytes, sizeof bytes));
	*n = get_u64(bytes);
	return ST_OK;
}

static Status
read_length_after(RdbReader *r, uint8_t first, uint64_t *n)
{
	uint8_t bytes[8] = { 0 };
	size_t more = first < RDB_LENGTH_14 ? 0 : first < RDB_LENGTH_32 ? 1 : first == RDB_LENGTH_32 ? 4 : 8;

	if (first > RDB_LENGTH_64)
		return rdb_damaged("a length");
	KV_TRY(rdb_read_raw(r, bytes, more));
	*n = get_big(bytes, more);
	if (first < RDB_LENGTH_32)
		*n |= (uint64_t) (first & 0x3f) << (8 * more);
	return ST_OK;
}

Status
rdb_read_length(RdbReader *r, uint64_t *n)
{
	uint8_t first;

	*n = 0;
	KV_TRY(rdb_read_byte(r, &first));
	return read_length_after(r, first, n);
}

Status
rdb_skip_lengths(RdbReader *r, int n)
{
	uint64_t ignored;

	for (int i = 0; i < n; i++)
		KV_TRY(rdb_read_length(r, &ignored));
	return ST_OK;
}

static Status
check_size(const RdbReader *r, uint64_t len)
{
	if (len <= r->string_max)
		return ST_OK;
	return status_fail(ST_VALUE_TOO_LARGE, "a string has %llu bytes, and at most %zu are allowed",
					   (unsigned long long) len, r->string_max);
}

static Status
read_into(RdbReader *r, uint64_t len, Buf *out)
{
	Slice some = { 0 };

	buf_clear(out);
	if (r->source == NULL && len > r->bytes.len)
		return status_fail(ST_CORRUPT, "the data ends too early");
	KV_TRY(check_size(r, len));
	while (out->len < len) {
		KV_TRY(take_some(r, len - out->len, &some));
		KV_TRY(buf_append_slice(out, some));
	}
	return ST_OK;
}

/* Append a copy of earlier bytes, which may overlap the new ones. */
static Status
lzf_match(Reader *in, uint8_t control, uint64_t len, Buf *out)
{
	size_t n = control >> 5, back;

	if (n == LZF_LONG_MATCH)
		n += read_u8(in);
	n += 2;
	back = ((size_t) (control & 0x1f) << 8) + read_u8(in) + 1;
	if (back > out->len || out->len + n > len)
		return rdb_damaged("a compressed string");
	KV_TRY(buf_reserve(out, n));
	for (; n > 0; n--, out->len++)
		out->data[out->len] = out->data[out->len - back];
	return ST_OK;
}

static Status
read_compressed(RdbReader *r, Buf *out)
{
	uint64_t packed_len, len;
	Reader in;

	KV_TRY(rdb_read_length(r, &packed_len));
	KV_TRY(rdb_read_length(r, &len));
	KV_TRY(read_into(r, packed_len, &r->packed));
	KV_TRY(check_size(r, len));
	if (packed_len == 0)
		return rdb_damaged("a compressed string");
	in = reader_of(r->packed.data, r->packed.len);
	buf_clear(out);
	while (reader_ok(&in) && reader_left(&in) > 0 && out->len <= len) {
		uint8_t control = read_u8(&in);

		KV_TRY(control < LZF_LITERALS ? buf_append_slice(out, read_bytes(&in, (size_t) control + 1))
									  : lzf_match(&in, control, len, out));
	}
	return reader_ok(&in) && out->len == len ? ST_OK : rdb_damaged("a compressed string");
}

Status
rdb_read_string(RdbReader *r, Buf *out)
{
	char digits[INTEGER_TEXT_MAX];
	uint8_t first, bytes[4] = { 0 };
	uint64_t len = 0;

	KV_TRY(rdb_read_byte(r, &first));
	if (first < RDB_SPECIAL) {
		KV_TRY(read_length_after(r, first, &len));
		return read_into(r, len, out);
	}
	first &= 0x3f;
	if (first == SPECIAL_COMPRESSED)
		return read_compressed(r, out);
	if (first > SPECIAL_COMPRESSED)
		return rdb_damaged("a string");
	KV_TRY(rdb_read_raw(r, bytes, (size_t) 1 << first));
	return buf_set(out, rdb_integer_text(rdb_signed(slice_of(bytes, (size_t) 1 << first)), digits));
}
