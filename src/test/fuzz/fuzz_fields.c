/*
 * fuzz_fields.c - a hash or a set with any head and any parts. One that passes its check passes it after changes, too.
 *
 * The input is strings, each after a byte with its length: the head, then name and value of each part after its kind.
 */
#include "fuzz.h"
#include "memory_parts.h"
#include "types/fields.h"

static const char *const fields[] = {
	"1", "", "word", "-5", "a field that is too long for a short name, so that its name is a digest of it"
};
#define FIELDS (sizeof fields / sizeof *fields)

static Slice
next_string(Reader *r)
{
	return read_bytes(r, read_u8(r));
}

static Status
touch(void *arg, const Element *e)
{
	(void) arg;
	fuzz_touch(e->member);
	fuzz_touch(e->value);
	return ST_OK;
}

static Status
read_and_change(Collection *c)
{
	Slice s;

	KV_TRY(fields_put(c, slice_str("3"), slice_str(c->type == TYPE_HASH ? fields[4] : "")));
	KV_TRY(fields_remove(c, slice_str(fields[0])));
	KV_TRY(collection_each(c, 0, c->count, touch, NULL));
	return c->count > 0 ? fields_pop(c, &s) : ST_OK;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Reader r = reader_of(data, size);
	MemoryParts m;
	Collection *c = memory_parts_init(&m, TYPE_NONE, 1);
	uint64_t parts;

	type_limits.inline_elements = 4;
	type_limits.inline_bytes = 64;
	if (collection_load(c, next_string(&r)) == ST_OK && (c->type == TYPE_HASH || c->type == TYPE_SET)) {
		bool is_sound;
		Status st;

		while (!collection_is_inline(c) && reader_ok(&r)) {
			PartKind kind = (PartKind) read_u8(&r);
			Slice name = next_string(&r), value = next_string(&r);

			if (reader_ok(&r) && name.len <= PART_NAME_MAX)
				FUZZ_MUST(parts_put(c->parts, kind, name, value));
		}
		is_sound = collection_verify(c, &parts) == ST_OK && parts == m.live;
		st = read_and_change(c);
		FUZZ_CHECK(st == ST_OK || (st == ST_CORRUPT && !is_sound));
		FUZZ_CHECK(!is_sound || (collection_verify(c, &parts) == ST_OK && parts == m.live));
	}
	memory_parts_free(&m);
	return 0;
}

static Buf seed_parts;
static const PartsOps *memory_ops;

static void
put_string(Buf *out, Slice s)
{
	uint8_t len = (uint8_t) s.len;

	FUZZ_MUST(buf_append(out, &len, 1));
	FUZZ_MUST(buf_append_slice(out, s));
}

static Status
put_and_record(Parts *p, PartKind kind, Slice name, Slice value)
{
	uint8_t byte = (uint8_t) kind;

	FUZZ_MUST(buf_append(&seed_parts, &byte, 1));
	put_string(&seed_parts, name);
	put_string(&seed_parts, value);
	return memory_ops->put(p, kind, name, value);
}

static void
add_seeds_of(FuzzAdd add, CollectionType type)
{
	MemoryParts m;
	Collection *c = memory_parts_init(&m, type, 1);
	PartsOps recording = *m.parts.ops;
	Buf head = { 0 }, seed = { 0 };

	memory_ops = m.parts.ops;
	recording.put = put_and_record;
	m.parts.ops = &recording;
	for (size_t i = 0; i < FIELDS; i++) {
		FUZZ_MUST(
			collection_add(c, &(Element){ .member = slice_str(fields[i]), .value = slice_str(fields[i]) }));
		FUZZ_MUST(head_encode(c, &head));
		buf_clear(&seed);
		put_string(&seed, slice_buf(&head));
		FUZZ_MUST(buf_append_slice(&seed, slice_buf(&seed_parts)));
		add(seed.data, seed.len);
	}
	buf_free(&head);
	buf_free(&seed);
	buf_free(&seed_parts);
	memory_parts_free(&m);
}

void
fuzz_seeds(FuzzAdd add)
{
	type_limits.inline_bytes = 64;
	add_seeds_of(add, TYPE_HASH);
	add_seeds_of(add, TYPE_SET);
}
