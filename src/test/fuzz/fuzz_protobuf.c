/*
 * fuzz_protobuf.c - the messages of etcd's API that anyone can send, as protobuf and as JSON. The first byte chooses
 * the message. Whatever is accepted means the same after it was converted to the other form and back.
 */
#include "../../backend/etcd/messages.h"
#include "fuzz.h"

static const PbMessage *const messages[] = { &pb_txn_request,      &pb_range_request,   &pb_watch_request,
											 &pb_proclaim_request, &pb_status_response, &pb_export_line };
#define MESSAGES (sizeof messages / sizeof(const PbMessage *))

/* Decode a message and all that is inside it. */
static void
walk(const PbMessage *m, Slice bytes, int depth)
{
	uint64_t decoded[32];

	FUZZ_CHECK(m->size <= sizeof decoded);
	if (m->size == 0 || depth > PB_DEPTH_MAX || pb_decode(m, bytes, decoded) != ST_OK)
		return;
	for (const PbField *f = m->fields; f < m->fields + m->nfields; f++) {
		void *member = (char *) decoded + f->offset;
		uint32_t chosen, count = 0;
		uint64_t number;
		Slice element;

		memcpy(&chosen, decoded, sizeof chosen);
		if (f->label == PB_REPEATED && f->type < PB_BYTES) {
			while (pb_next_number(member, &number))
				FUZZ_CHECK(++count <= bytes.len);
		} else if (f->label == PB_REPEATED) {
			for (; pb_next(member, &element); count++)
				walk(f->message, element, depth + 1);
			FUZZ_CHECK(count == ((PbList *) member)->count);
		} else if (f->type >= PB_BYTES && (f->label == PB_SINGLE || chosen == f->number)) {
			fuzz_touch(*(Slice *) member);
			if (f->type == PB_MESSAGE)
				walk(f->message, *(Slice *) member, depth + 1);
		}
	}
}

static void
convert(const PbMessage *m, Slice bytes)
{
	Buf json = { 0 }, back = { 0 }, again = { 0 };

	if (pb_to_json(m, bytes, &json) == ST_OK) {
		Slice text = slice_buf(&json);

		FUZZ_MUST(pb_from_json(m, &text, &back));
		FUZZ_MUST(pb_to_json(m, slice_buf(&back), &again));
		FUZZ_CHECK(text.len == 0 && slice_eq(slice_buf(&json), slice_buf(&again)));
	}
	buf_free(&json);
	buf_free(&back);
	buf_free(&again);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const PbMessage *m;
	Buf bytes = { 0 }, json = { 0 };
	Slice text;

	if (size == 0)
		return 0;
	m = messages[data[0] % MESSAGES];
	text = slice_of(data + 1, size - 1);
	walk(m, text, 0);
	convert(m, text);
	if (pb_from_json(m, &text, &bytes) == ST_OK) {
		fuzz_touch(text);
		FUZZ_MUST(pb_to_json(m, slice_buf(&bytes), &json));
		walk(m, slice_buf(&bytes), 0);
	}
	buf_free(&bytes);
	buf_free(&json);
	return 0;
}

void
fuzz_seeds(FuzzAdd add)
{
	static const char *const seeds[MESSAGES] = {
		("{\"compare\":[{\"target\":\"MOD\",\"key\":\"YQ==\",\"modRevision\":7,\"range_end\":\"AA==\"}],"
		 "\"success\":[{\"request_put\":{\"key\":\"YQ==\",\"lease\":\"-5\"}}],"
		 "\"failure\":[{\"request_txn\":{\"success\":[{\"request_delete_range\":{\"key\":\"Yg==\"}}]}}]}"),
		"{\"key\":\"YQ==\",\"limit\":\"500\",\"sort_order\":2,\"keys_only\":true,\"other\":[null,{}]}",
		"{\"create_request\":{\"key\":\"YQ==\",\"filters\":[\"NOPUT\",1],\"prev_kv\":false}} {}",
		"{\"leader\":{\"name\":\"YQ==\",\"rev\":\"9\"},\"value\":null}",
		"{\"header\":{\"cluster_id\":\"18446744073709551615\"},\"version\":\"3.6\",\"errors\":[\"\\u00e4\"]}",
		"{\"header\":{\"revision\":9},\"kvs\":[{\"key\":\"YQ==\",\"version\":1}],\"granted-ttl\":60}",
	};
	Buf seed = { 0 };

	for (size_t i = 0; i < MESSAGES; i++) {
		Slice text = slice_str(seeds[i]);
		uint8_t which = (uint8_t) i;

		FUZZ_MUST(buf_set(&seed, slice_of(&which, 1)));
		FUZZ_MUST(buf_append_slice(&seed, text));
		add(seed.data, seed.len);
		seed.len = 1;
		FUZZ_MUST(pb_from_json(messages[i], &text, &seed));
		add(seed.data, seed.len);
	}
	buf_free(&seed);
}
