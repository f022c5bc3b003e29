/*
 * encoding.c - which text a file's bytes are, and that text as UTF-8.
 *
 * Spreadsheets may save text as UTF-16 or Windows-1252. kvctl load has to decode that, or it would store garbled keys.
 *
 * A byte-order mark tells the encoding (Unicode 15, 23.8). But a file of kvctl dump may begin with a binary key that
 * looks like one. So a file counts as UTF-16 only if it also has a zero byte: each tab, comma or line end in UTF-16 has
 * one, and a dump has none. Windows-1252 has no mark, and needs --encoding. Well-known binary formats are refused with
 * advice. No I/O.
 */
#include "files.h"

/* How far to search for a zero byte. This covers a key of 64 KiB in UTF-16, and the delimiter after it. */
#define LOOK_BYTES (256u << 10)

static const struct {
	const char *name;
	Encoding encoding;
} encodings[] = {
	{ "utf-8", ENCODING_UTF8 },          { "utf-16le", ENCODING_UTF16LE }, { "utf-16be", ENCODING_UTF16BE },
	{ "windows-1252", ENCODING_CP1252 }, { "latin1", ENCODING_CP1252 },    { "bytes", ENCODING_BYTES },
};

/*
 * Binary formats that users may mistake for text. If `text` is set, the magic bytes could also begin a text, so the
 * file has to contain a control byte too.
 */
static const struct {
	const char *magic;
	uint8_t len;
	bool text;
	const char *what;
} others[] = {
	{ "\x1f\x8b", 2, false, "compressed by gzip: zcat FILE | kvctl load - ..." },
	{ "PK\3\4", 4, false, "a workbook (.xlsx, .ods) or ZIP archive: save the sheet as CSV, or unpack it" },
	{ "\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", 8, false, "an old workbook (.xls): save the sheet as CSV" },
	{ "SQLite format 3", 16, false,
	  "an SQLite database: sqlite3 -csv FILE 'SELECT key, value FROM ...' | kvctl load - --csv" },
	{ "\x28\xb5\x2f\xfd", 4, true, "compressed by zstd: zstdcat FILE | kvctl load - ..." },
	{ "\xfd"
	  "7zXZ",
	  6, false, "compressed by xz: xzcat FILE | kvctl load - ..." },
	{ "BZh", 3, true, "compressed by bzip2: bzcat FILE | kvctl load - ..." },
	{ "REDIS00", 7, true, "an RDB file of Redis: kvctl import FILE" },
	{ "VALKEY0", 7, true, "an RDB file of Valkey: kvctl import FILE" },
	{ "PAR1", 4, true, "a Parquet file: export it as CSV" },
};

Status
encoding_parse(const char *name, Encoding *out)
{
	for (size_t i = 0; i < sizeof encodings / sizeof encodings[0]; i++) {
		if (strcmp(name, encodings[i].name) == 0) {
			*out = encodings[i].encoding;
			return ST_OK;
		}
	}
	return status_fail(
		ST_USAGE, "encoding \"%s\" is not known; use utf-8, utf-16le, utf-16be, windows-1252 or bytes", name);
}

static bool
has_control(Slice s)
{
	for (size_t i = 0; i < s.len; i++)
		if (s.data[i] < 0x20 && s.data[i] != '\t' && s.data[i] != '\n' && s.data[i] != '\r')
			return true;
	return false;
}

static Status
find_other(Slice s)
{
	Slice head = slice_of(s.data, s.len < 512 ? s.len : 512);

	for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
		if (slice_has_prefix(s, slice_of(others[i].magic, others[i].len)) &&
			(!others[i].text || has_control(head)))
			return status_fail(ST_USAGE, "this is not text but %s", others[i].what);
	return ST_OK;
}

/* Returns USAGE if the file looks like UTF-16 without a byte-order mark, in which every other byte is zero. */
static Status
find_unmarked(Slice s)
{
	const uint8_t *p = s.data;

	if (s.len >= 4 && ((p[0] != 0 && p[1] == 0 && p[2] != 0 && p[3] == 0) ||
					   (p[0] == 0 && p[1] != 0 && p[2] == 0 && p[3] != 0)))
		return status_fail(ST_USAGE,
						   "this looks like UTF-16 without a byte-order mark: use --encoding utf-16%s, or "
						   "--encoding bytes",
						   p[0] != 0 ? "le" : "be");
	return ST_OK;
}

Status
encoding_find(Slice s, bool whole, Encoding *out, size_t *bom_len, bool *more)
{
	bool le = slice_has_prefix(s, slice_str("\xff\xfe"));
	bool be = slice_has_prefix(s, slice_str("\xfe\xff"));

	*out = ENCODING_UTF8;
	*bom_len = 0;
	*more = !whole && ((s.len < 2 && s.len > 0 && s.data[0] >= 0xef) ||
					   (s.len == 2 && memcmp(s.data, "\xef\xbb", 2) == 0));
	if (*more)
		return ST_OK;
	if (slice_has_prefix(s, slice_str("\xef\xbb\xbf"))) {
		*bom_len = 3;
		return ST_OK;
	}
	if (!le && !be) {
		KV_TRY(find_other(s));
		return find_unmarked(s);
	}
	if (le && s.len >= 4 && s.data[2] == 0 && s.data[3] == 0)
		return status_fail(ST_USAGE, "this is UTF-32: save it as UTF-8");
	if (memchr(s.data, 0, s.len) == NULL) {
		*more = !whole && s.len < LOOK_BYTES;
		return ST_OK;
	}
	*bom_len = 2;
	*out = le ? ENCODING_UTF16LE : ENCODING_UTF16BE;
	return ST_OK;
}

static Status
append_code(Buf *out, uint32_t c)
{
	char b[4];

	return buf_append(out, b, utf8_encode(c, b));
}

static Status
decode_utf16(const uint8_t *p, size_t n, bool big, bool last, Buf *out, size_t *used)
{
	size_t i = 0;

	while (i + 2 <= n) {
		uint32_t c = big ? (uint32_t) p[i] << 8 | p[i + 1] : (uint32_t) p[i + 1] << 8 | p[i];
		uint32_t low = 0;

		if (c >= 0xd800 && c <= 0xdbff) {
			if (i + 4 > n && !last)
				break;
			if (i + 4 <= n)
				low = big ? (uint32_t) p[i + 2] << 8 | p[i + 3] : (uint32_t) p[i + 3] << 8 | p[i + 2];
			if (low < 0xdc00 || low > 0xdfff)
				return status_fail(ST_USAGE,
								   "half of a UTF-16 pair: the file is damaged, or it is not UTF-16");
			c = 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00);
			i += 2;
		} else if (c >= 0xdc00 && c <= 0xdfff)
			return status_fail(ST_USAGE, "half of a UTF-16 pair: the file is damaged, or it is not UTF-16");
		i += 2;
		KV_TRY(append_code(out, c));
	}
	*used = i;
	if (last && i < n)
		return status_fail(ST_USAGE, "the file ends within a UTF-16 character: it is not complete");
	return ST_OK;
}

/* Decodes windows-1252 as WHATWG defines it: the five bytes without a character become control characters. */
static Status
decode_cp1252(const uint8_t *p, size_t n, Buf *out)
{
	static const uint16_t high[32] = {
		0x20ac, 0x81,   0x201a, 0x0192, 0x201e, 0x2026, 0x2020, 0x2021, 0x02c6, 0x2030, 0x0160,
		0x2039, 0x0152, 0x8d,   0x017d, 0x8f,   0x90,   0x2018, 0x2019, 0x201c, 0x201d, 0x2022,
		0x2013, 0x2014, 0x02dc, 0x2122, 0x0161, 0x203a, 0x0153, 0x9d,   0x017e, 0x0178,
	};

	KV_TRY(buf_reserve(out, n * 3));
	for (size_t i = 0; i < n; i++)
		KV_TRY(append_code(out, p[i] >= 0x80 && p[i] < 0xa0 ? high[p[i] - 0x80] : p[i]));
	return ST_OK;
}

Status
encoding_decode(Encoding e, Slice s, bool last, Buf *out, size_t *used)
{
	*used = s.len;
	if (e == ENCODING_CP1252)
		return decode_cp1252(s.data, s.len, out);
	if (e == ENCODING_UTF16LE || e == ENCODING_UTF16BE)
		return decode_utf16(s.data, s.len, e == ENCODING_UTF16BE, last, out, used);
	return buf_append_slice(out, s);
}
