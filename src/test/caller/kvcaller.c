/*
 * kvcaller.c - prints what libkv's functions for collections give.
 */
#include <inttypes.h>
#include <stdio.h>

#include "kv.h"

#define SHOWN(b) (int) (b).len, (const char *) (b).data
#define DEPTH_MAX 8
#define WORDS_MAX 16

static void
print_answer(const kv_answer *root)
{
	const kv_answer *next[DEPTH_MAX] = { root }, *end[DEPTH_MAX] = { root + 1 };

	for (int depth = 0; depth >= 0;) {
		const kv_answer *a = next[depth]++;

		if (a == end[depth]) {
			printf("%s", depth-- > 0 ? " ]" : "\n");
		} else if (a->kind >= KV_ANSWER_ARRAY) {
			printf(" %d[", a->kind);
			next[++depth] = a->count > 0 ? a->elements : a;
			end[depth] = next[depth] + a->count;
		} else {
			printf(" %d:%.*s:%" PRId64, a->kind, SHOWN(a->text), a->integer);
		}
	}
}

static int
call(kv_client *c, char **argv, int n)
{
	kv_bytes words[WORDS_MAX];
	kv_answer *answer;
	int code;

	for (int i = 0; i < n; i++)
		words[i] = kv_str(argv[i]);
	code = kv_call(c, words, (size_t) n, NULL, &answer);
	if (code == KV_OK)
		print_answer(answer);
	kv_answer_free(answer);
	return code;
}

static int
print_elements(kv_client *c, const char *key)
{
	const kv_element *e;
	kv_elements *all;
	int code = kv_elements_open(c, kv_str(key), (kv_at){ 0 }, NULL, &all);

	if (code != KV_OK)
		return code;
	printf("%s %" PRIu64, kv_type_name(kv_elements_about(all)->type), kv_elements_about(all)->count);
	while ((code = kv_elements_next(all, &e)) == KV_OK) {
		printf(" (%.*s,%.*s,%g,%" PRIu64 "-%" PRIu64, SHOWN(e->member), SHOWN(e->value), e->score, e->id_ms,
			   e->id_seq);
		for (size_t i = 0; i < e->field_count; i++)
			printf(",%.*s", SHOWN(e->fields[i]));
		printf(")");
	}
	printf("\n");
	kv_elements_free(all);
	return code == KV_NOT_FOUND ? KV_OK : code;
}

/* URI KEY, or URI COMMAND WORD... */
int
main(int argc, char **argv)
{
	kv_client *c;
	int code;

	if (argc < 3 || argc > WORDS_MAX)
		return 2;
	code = kv_connect(&c, argv[1], NULL);
	if (code == KV_OK)
		code = argc == 3 ? print_elements(c, argv[2]) : call(c, argv + 2, argc - 2);
	if (code != KV_OK)
		printf("%s\n", kv_code_name(code));
	kv_close(c);
	return 0;
}
