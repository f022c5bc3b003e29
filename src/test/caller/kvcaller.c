/*
 * kvcaller.c - prints what libkv's functions for collections give, and how a handle behaves after failures and forks.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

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

static void
print_outcome(const char *what, int code)
{
	printf("%s: %s%s\n", what, kv_code_name(code), kv_not_applied(code) ? ", not applied" : "");
}

/* The key "orders" is a string, and a shard with keys of the prefix "user:" may be down. */
static int
try_failures(kv_client *c)
{
	char *script[] = { "Eval", "redis.call('incr', '{orders}paid') redis.call('lpush', 'orders', 1)", "1",
					   "orders" };
	char *push[] = { "LPUSH", "orders", "1" };
	const kv_range users = { .prefix = kv_str("user:") };
	int code = call(c, script, 4);
	uint64_t ttl_ms;

	(void) kv_ttl(c, kv_str("absent{orders}"), &ttl_ms);
	print_outcome("script", code);
	print_outcome("push", call(c, push, 3));
	kv_set_timeout(c, 2000);
	print_outcome("range", kv_delete_range(c, &users, NULL, NULL));
	return KV_OK;
}

/* Each child does one thing with the inherited handle, and closes it. Then the parent writes. */
static int
act_as_child(kv_client *c, kv_watch *watch, int round)
{
	const kv_change *change;

	if (round == 0)
		print_outcome("child", kv_put(c, kv_str("child"), kv_str("1"), NULL, NULL));
	else if (round == 1)
		kv_cancel(c);
	else if (round == 2)
		print_outcome("watch", kv_watch_next(watch, 0, &change));
	kv_watch_close(watch);
	kv_close(c);
	return fflush(stdout);
}

/* The parent has a session, a watch, a renewed lease and an outstanding reply at each fork. */
static int
try_forks(kv_client *c)
{
	kv_watch *watch = NULL;
	uint64_t lease;
	int code = kv_lease_grant(c, 600000, &lease);

	if (code == KV_OK)
		code = kv_lease_keep(c, lease, NULL, NULL);
	if (code == KV_OK)
		code = kv_watch_open(c, NULL, &watch);
	for (int round = 0; round < 3 && code == KV_OK; round++) {
		int status = -1;
		kv_reply reply;
		pid_t child;

		code = kv_append_put(c, kv_str("pipelined"), kv_str("1"), NULL);
		if (code != KV_OK || fflush(stdout) != 0)
			break;
		child = fork();
		if (child == 0)
			_exit(act_as_child(c, watch, round));
		if (child < 0 || waitpid(child, &status, 0) != child || status != 0)
			printf("the child has failed\n");
		code = kv_get_reply(c, &reply);
		if (code == KV_OK)
			code = reply.code != KV_OK ? reply.code : kv_incr(c, kv_str("parent"), 1, NULL, NULL, NULL);
	}
	kv_watch_close(watch);
	return code;
}

/* URI KEY, URI COMMAND WORD..., URI --failures, or URI --forks */
int
main(int argc, char **argv)
{
	kv_client *c;
	int code;

	if (argc < 3 || argc > WORDS_MAX)
		return 2;
	code = kv_connect(&c, argv[1], NULL);
	if (code == KV_OK && argv[2][0] == '-')
		code = strcmp(argv[2], "--forks") == 0 ? try_forks(c) : try_failures(c);
	else if (code == KV_OK)
		code = argc == 3 ? print_elements(c, argv[2]) : call(c, argv + 2, argc - 2);
	if (code != KV_OK)
		printf("%s\n", kv_code_name(code));
	kv_close(c);
	return 0;
}
