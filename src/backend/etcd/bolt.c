/*
 * bolt.c - reads a file of bbolt, the B+tree in which etcd stores everything (backend/etcd_snapshot.h). Pure.
 *
 * kvd --import-etcd needs it to take over the data of an etcd from a snapshot, without a running etcd.
 *
 * Numbers have the byte order of the machine that wrote the file. Only little-endian files are read.
 *
 *   page            id (8), kind (2), elements (2), further pages that belong to it (4); the elements; their bytes
 *   branch element  offset of the key from the element (4), its length (4), the child's page (8)
 *   leaf element    flags (4), offset of the key from the element (4), its length (4), length of the value after it (4)
 *   bucket          the value of a leaf of the root: its root page (8), a sequence (8). With root 0, a leaf follows
 *   pages 0 and 1   after the page's header: magic (4), version (4), page size (4), flags (4), the root bucket (16),
 *                   the list of free pages (8), the number of pages (8), the transaction (8), FNV-1a of all these (8)
 */
#include <inttypes.h>

#include "backend/etcd_snapshot.h"
#include "common/kv_assert.h"
#include "common/sha256.h"

#define PAGE_HEAD 16
#define ELEMENT 16
#define BUCKET_HEAD 16
#define META_SUMMED 56
#define META_END (PAGE_HEAD + META_SUMMED + 8)
#define MAGIC "\xed\xda\x0c\xed"
#define MAGIC_BIG_ENDIAN "\xed\x0c\xda\xed"
#define VERSION 2
#define PAGE_SIZE_MIN 512
#define PAGE_SIZE_MAX (16u << 20)
#define DEPTH_MAX 64
#define HASH_PIECE 65536

enum { PAGE_BRANCH = 1, PAGE_LEAF = 2, LEAF_IS_BUCKET = 1 };

static bool
has_magic(Slice head, const char *magic)
{
	return head.len >= PAGE_HEAD + 4 && memcmp(head.data + PAGE_HEAD, magic, 4) == 0;
}

bool
bolt_recognizes(Slice head)
{
	return has_magic(head, MAGIC) || has_magic(head, MAGIC_BIG_ENDIAN);
}

/* ---- the file as a whole */

typedef struct Meta {
	uint32_t page_size;
	uint64_t root, pages, transaction;
} Meta;

static uint64_t
fnv_1a(const uint8_t *p, size_t len)
{
	uint64_t hash = UINT64_C(14695981039346656037);

	for (size_t i = 0; i < len; i++)
		hash = (hash ^ p[i]) * UINT64_C(1099511628211);
	return hash;
}

static Status
read_meta(const Bolt *b, uint64_t offset, Meta *out)
{
	uint8_t page[META_END];
	const uint8_t *m = page + PAGE_HEAD;

	if (b->size < offset + sizeof page)
		return status_fail(ST_CORRUPT, "it is cut short: it has only %" PRIu64 " bytes", b->size);
	KV_TRY(b->read(b->arg, offset, sizeof page, page));
	if (offset == 0 && has_magic(slice_of(page, sizeof page), MAGIC_BIG_ENDIAN))
		return status_fail(ST_FOREIGN, "a big-endian machine has written it: use contrib/etcd-export");
	if (!has_magic(slice_of(page, sizeof page), MAGIC) || get_u64(m + META_SUMMED) != fnv_1a(m, META_SUMMED))
		return status_fail(ST_CORRUPT, "it is damaged: meta page %d has a wrong checksum", offset != 0);
	if (get_u32(m + 4) != VERSION)
		return status_fail(ST_FOREIGN, "it has version %" PRIu32 " of bbolt's format, and kvd knows %d",
						   get_u32(m + 4), VERSION);
	*out = (Meta){ get_u32(m + 8), get_u64(m + 16), get_u64(m + 40), get_u64(m + 48) };
	if (out->page_size < PAGE_SIZE_MIN || out->page_size > PAGE_SIZE_MAX ||
		out->page_size % PAGE_SIZE_MIN != 0 || out->pages > UINT64_MAX / PAGE_SIZE_MAX)
		return status_fail(ST_CORRUPT, "it is damaged: meta page %d has impossible sizes", offset != 0);
	return ST_OK;
}

static Status
check_checksum(const Bolt *b)
{
	uint8_t piece[HASH_PIECE], sum[SHA256_SIZE];
	uint64_t end = b->size - SHA256_SIZE;
	Sha256 h;

	sha256_begin(&h);
	for (uint64_t at = 0; at < end; at += sizeof piece) {
		size_t len = end - at < sizeof piece ? (size_t) (end - at) : sizeof piece;

		KV_TRY(b->read(b->arg, at, len, piece));
		sha256_add(&h, piece, len);
	}
	sha256_end(&h, sum);
	KV_TRY(b->read(b->arg, end, SHA256_SIZE, piece));
	if (memcmp(piece, sum, sizeof sum) != 0)
		return status_fail(ST_CORRUPT, "it is damaged: the SHA-256 at its end does not match its contents");
	return ST_OK;
}

/*
 * bbolt would fall back to the other meta page if one is damaged. That may be an older state, so both must be intact.
 */
Status
bolt_open(Bolt *b)
{
	Meta first = { 0 }, second = { 0 };
	const Meta *newer;
	uint64_t rest = b->size % PAGE_SIZE_MIN;

	KV_TRY(read_meta(b, 0, &first));
	KV_TRY(read_meta(b, first.page_size, &second));
	if (second.page_size != first.page_size)
		return status_fail(ST_CORRUPT, "it is damaged: its meta pages have different page sizes");
	newer = second.transaction > first.transaction ? &second : &first;
	b->page_size = newer->page_size;
	b->pages = newer->pages;
	b->root = newer->root;
	if (b->size < b->pages * b->page_size)
		return status_fail(ST_CORRUPT, "it is cut short: it has %" PRIu64 " of at least %" PRIu64 " bytes",
						   b->size, b->pages * b->page_size);
	if (rest != 0 && rest != SHA256_SIZE)
		return status_fail(ST_CORRUPT,
						   "it is cut short, or something was appended: %" PRIu64
						   " bytes follow its pages, and a checksum has %d",
						   rest, SHA256_SIZE);
	b->has_checksum = rest != 0;
	return b->has_checksum ? check_checksum(b) : ST_OK;
}

/* ---- one tree */

typedef struct Level {
	Buf page;
	/* The number of the page, or 0 if the page is stored inside its bucket's value. */
	uint64_t id;
	/* The index of the next element to visit. */
	uint32_t next;
	/* The offset in the page at which the previous element's bytes end. */
	uint64_t used;
} Level;

typedef struct Walk {
	const Bolt *file;
	/* This is the root tree, whose elements are buckets. */
	bool of_buckets;
	BoltVisit visit;
	void *arg;
	/* The pages read so far. A tree that seems to have more pages than the file contains a loop. */
	uint64_t pages_read;
	Buf last_key;
	int depth;
	Level level[DEPTH_MAX];
} Walk;

static Status
page_damaged(uint64_t id, const char *why)
{
	if (id == 0)
		return status_fail(ST_CORRUPT, "it is damaged: the page of a small bucket %s", why);
	return status_fail(ST_CORRUPT, "it is damaged: page %" PRIu64 " %s", id, why);
}

static uint16_t
kind_of(const Level *l)
{
	return get_u16(l->page.data + 8);
}

static uint16_t
elements_of(const Level *l)
{
	return get_u16(l->page.data + 10);
}

/* Descend into the next level, and check its page. REQUIRES that the page is loaded, with at least PAGE_HEAD bytes. */
static Status
enter_page(Walk *w, uint64_t id)
{
	Level *l = &w->level[w->depth++];

	KV_DEBUG_ASSERT(l->page.len >= PAGE_HEAD);
	l->id = id;
	l->next = 0;
	l->used = PAGE_HEAD + (uint64_t) elements_of(l) * ELEMENT;
	if (kind_of(l) != PAGE_LEAF && (kind_of(l) != PAGE_BRANCH || id == 0 || elements_of(l) == 0))
		return page_damaged(id, "is neither a branch nor a leaf");
	return l->used <= l->page.len ? ST_OK : page_damaged(id, "has more elements than fit into it");
}

static Status
append_pages(Walk *w, uint64_t id, uint64_t count, Buf *to)
{
	const Bolt *b = w->file;
	uint64_t bytes = count * b->page_size;

	w->pages_read += count;
	if (w->pages_read > b->pages || bytes > SIZE_MAX / 2)
		return page_damaged(id, "is used more than once");
	KV_TRY(buf_reserve(to, (size_t) bytes));
	KV_TRY(b->read(b->arg, id * b->page_size, (size_t) bytes, to->data + to->len));
	to->len += (size_t) bytes;
	return ST_OK;
}

static Status
descend_to_page(Walk *w, uint64_t id)
{
	Buf *page;
	uint32_t further;

	if (id < 2 || id >= w->file->pages)
		return status_fail(ST_CORRUPT, "it is damaged: it refers to page %" PRIu64 ", which has no data", id);
	if (w->depth == DEPTH_MAX)
		return page_damaged(id, "is too deep in its tree");
	page = &w->level[w->depth].page;
	buf_clear(page);
	KV_TRY(append_pages(w, id, 1, page));
	if (get_u64(page->data) != id)
		return page_damaged(id, "has the number of another page");
	further = get_u32(page->data + 12);
	if (further >= w->file->pages - id)
		return page_damaged(id, "goes on beyond the last page");
	if (further > 0)
		KV_TRY(append_pages(w, id + 1, further, page));
	return enter_page(w, id);
}

static Status
visit_element(Walk *w, Level *l, size_t at)
{
	const uint8_t *e = l->page.data + at;
	uint64_t start = at + (uint64_t) get_u32(e + 4), end = start + get_u32(e + 8) + get_u32(e + 12);
	Slice key;

	if (start < l->used || end > l->page.len)
		return page_damaged(l->id, "has an element whose bytes are out of place");
	l->used = end;
	key = slice_of(l->page.data + start, get_u32(e + 8));
	if (slice_cmp(key, slice_buf(&w->last_key)) <= 0)
		return page_damaged(l->id, "has keys out of order");
	if (get_u32(e) != (w->of_buckets ? LEAF_IS_BUCKET : 0))
		return page_damaged(l->id, "has an element of the wrong kind");
	KV_TRY(buf_set(&w->last_key, key));
	return w->visit(w->arg, key, slice_of(key.data + key.len, get_u32(e + 12)));
}

static Status
walk_levels(Walk *w)
{
	while (w->depth > 0) {
		Level *l = &w->level[w->depth - 1];
		size_t at = PAGE_HEAD + (size_t) l->next * ELEMENT;

		if (l->next++ == elements_of(l))
			w->depth--;
		else if (kind_of(l) == PAGE_BRANCH)
			KV_TRY(descend_to_page(w, get_u64(l->page.data + at + 8)));
		else
			KV_TRY(visit_element(w, l, at));
	}
	return ST_OK;
}

/*
 * Visit all elements of a tree. If `root` is 0, `inside` is the tree's only page, which is stored in its bucket's
 * value.
 */
static Status
walk_tree(Walk *w, uint64_t root, Slice inside)
{
	Status st;

	if (root == 0 && inside.len >= PAGE_HEAD) {
		st = buf_set(&w->level[0].page, inside);
		if (st == ST_OK)
			st = enter_page(w, 0);
	} else {
		st = descend_to_page(w, root);
	}
	if (st == ST_OK)
		st = walk_levels(w);
	for (int i = 0; i < DEPTH_MAX; i++)
		buf_free(&w->level[i].page);
	buf_free(&w->last_key);
	return st;
}

/* ---- buckets */

typedef struct Search {
	const char *name;
	Walk bucket;
	bool found;
} Search;

static Status
walk_if_wanted(void *arg, Slice name, Slice value)
{
	Search *s = arg;

	if (!slice_eq(name, slice_str(s->name)) || value.len < BUCKET_HEAD)
		return ST_OK;
	s->found = true;
	return walk_tree(&s->bucket, get_u64(value.data), slice_after(value, BUCKET_HEAD));
}

Status
bolt_walk(const Bolt *b, const char *bucket, BoltVisit visit, void *arg)
{
	Search s = { .name = bucket, .bucket = { .file = b, .visit = visit, .arg = arg } };
	Walk root = { .file = b, .of_buckets = true, .visit = walk_if_wanted, .arg = &s };

	KV_TRY(walk_tree(&root, b->root, slice_of(NULL, 0)));
	if (!s.found)
		return status_fail(ST_CORRUPT, "it is damaged, or not from etcd: it has no bucket \"%s\"", bucket);
	return ST_OK;
}
