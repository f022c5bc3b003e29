/*
 * secret.c - the secret that the nodes of a cluster share: its file, and proofs of knowing it.
 *
 * Only members may take part in replication. A node shows that it is one by a *proof*, an HMAC with the secret, so the
 * secret never travels (port/secret.h). The file may have several, so that a secret can be replaced node by node.
 *
 * Any process of the server; no locks. The secrets stand in a page of their own that is left out of cores.
 * Format: one secret a line, 64 hexadecimal digits; empty lines do not count.
 */
#include "port/secret.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/config.h"
#include "common/kv_assert.h"
#include "common/text.h"
#include "port/core.h"
#include "port/credentials.h"
#include "port/fs.h"
#include "port/net.h"
#include "port/proc.h"

#define SECRET_SIZE 32
#define LINE_SIZE (2 * SECRET_SIZE)
#define FILE_MAX 2048
#define READABLE_BY_OTHERS (S_IRWXG | S_IRWXO)

/* The values of the setting peer_auth, in their order. */
enum { AUTH_AUTO, AUTH_PREFER, AUTH_REQUIRE, AUTH_NONE };

typedef struct Secrets {
	int n;
	uint8_t key[SECRETS_MAX][SECRET_SIZE];
} Secrets;

typedef struct SecretPage {
	Secrets known, next;
	char bytes[FILE_MAX], text[TEXT_ROOM(FILE_MAX)];
} SecretPage;

static SecretPage *page; /* The memory with the secrets, or NULL if no secret file was ever configured. */

/* Maps the memory for the secrets if that is not done yet. It is private, and core dumps leave it out. */
static Status
map_page(void)
{
	if (page == NULL)
		page = core_map_hidden(sizeof *page);
	if (page == NULL)
		return status_fail_errno(ST_OUT_OF_MEMORY, "no memory for the secret of peer_secret_file");
	return ST_OK;
}

/* ---- the file */

static int
digit(char c)
{
	return c >= '0' && c <= '9'   ? c - '0'
		   : c >= 'a' && c <= 'f' ? c - 'a' + 10
		   : c >= 'A' && c <= 'F' ? c - 'A' + 10
								  : -1;
}

static bool
read_line(const char *line, size_t len, uint8_t key[SECRET_SIZE])
{
	if (len != LINE_SIZE)
		return false;
	for (size_t i = 0; i < SECRET_SIZE; i++) {
		int high = digit(line[2 * i]), low = digit(line[2 * i + 1]);

		if (high < 0 || low < 0)
			return false;
		key[i] = (uint8_t) (high << 4 | low);
	}
	return true;
}

/* Parses page->text into page->next. No error message may quote any of that text. */
static Status
parse(const char *path)
{
	const char *at = page->text;

	page->next.n = 0;
	for (int number = 1; *at != '\0'; number++) {
		size_t len, used;

		at += strspn(at, " \t");
		len = used = strcspn(at, "\n");
		while (used > 0 && strchr(" \t\r", at[used - 1]) != NULL)
			used--;
		if (used > 0 && page->next.n == SECRETS_MAX)
			return status_fail(ST_BAD_SETTING, "peer_secret_file \"%s\" has more than %d secrets", path,
							   SECRETS_MAX);
		if (used > 0 && !read_line(at, used, page->next.key[page->next.n++]))
			return status_fail(ST_BAD_SETTING,
							   "peer_secret_file \"%s\", line %d: a secret has %d hexadecimal digits%s; "
							   "kvd --make-secret FILE makes one",
							   path, number, LINE_SIZE, credentials_invisible_part(slice_of(at, used)));
		at += len + (at[len] == '\n');
	}
	if (page->next.n == 0)
		return status_fail(ST_BAD_SETTING,
						   "peer_secret_file \"%s\" holds no secret; kvd --make-secret FILE makes one", path);
	return ST_OK;
}

static Status
check_owner(int fd, const char *path)
{
	struct stat st;

	if (fstat(fd, &st) != 0)
		return status_fail_errno(ST_BAD_SETTING, "cannot look at peer_secret_file \"%s\"", path);
	if (!S_ISREG(st.st_mode))
		return status_fail(ST_BAD_SETTING, "peer_secret_file \"%s\" is not a file", path);
	if ((st.st_mode & READABLE_BY_OTHERS) != 0)
		return status_fail(
			ST_BAD_SETTING,
			"peer_secret_file \"%s\" is accessible to users other than its owner (mode %04o): chmod 600 it",
			path, (unsigned) (st.st_mode & 07777));
	return ST_OK;
}

/* Reads the file straight into the hidden memory, so that no buffer of the C library keeps a copy, and parses it. */
static Status
read_all(int fd, const char *path)
{
	size_t len = 0;

	while (len < FILE_MAX) {
		ssize_t n = read(fd, page->bytes + len, FILE_MAX - len);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return status_fail_errno(ST_BAD_SETTING, "cannot read peer_secret_file \"%s\"", path);
		if (n == 0) {
			if (text_decode_file(slice_of(page->bytes, len), path, page->text, &len) != ST_OK)
				return status_prefix(ST_BAD_SETTING, "peer_secret_file");
			return parse(path);
		}
		len += (size_t) n;
	}
	return status_fail(ST_BAD_SETTING, "peer_secret_file \"%s\" has more than %d secrets", path, SECRETS_MAX);
}

static Status
load_file(const char *path)
{
	/* With O_NONBLOCK, a path that names a FIFO does not make the open wait. */
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	Status st;

	if (fd < 0)
		return status_fail_errno(
			ST_BAD_SETTING,
			"cannot open peer_secret_file \"%s\" (a relative path begins in the data directory)", path);
	st = check_owner(fd, path);
	if (st == ST_OK)
		st = read_all(fd, path);
	/* The result is ignored, because the file was only read. */
	(void) close(fd);
	if (st == ST_OK)
		page->known = page->next;
	secret_wipe(&page->next, sizeof page->next);
	secret_wipe(page->bytes, sizeof page->bytes);
	secret_wipe(page->text, sizeof page->text);
	return st;
}

bool
secret_is_waived(void)
{
	return config.peer_auth == AUTH_NONE;
}

Status
secret_check_peer_port(void)
{
	if (config.peer_secret_file[0] != '\0' || secret_is_waived() || config.peer_port == 0 ||
		net_is_loopback(slice_str(config.peer_listen_addresses)))
		return ST_OK;
	return status_fail(
		ST_BAD_SETTING,
		"other machines can reach peer_port (peer_listen_addresses = %s), and without a secret each of "
		"them could copy all data or pose as a member: run kvd --make-secret FILE, and set "
		"peer_secret_file on all nodes. If the network is trusted, set peer_auth = none",
		config.peer_listen_addresses);
}

Status
secret_load(void)
{
	if (config.peer_secret_file[0] != '\0') {
		if (secret_is_waived())
			return status_fail(ST_BAD_SETTING,
							   "peer_auth = none and peer_secret_file contradict each other: remove "
							   "one. While the nodes get a secret, use peer_auth = prefer");
		KV_TRY(map_page());
		return load_file(config.peer_secret_file);
	}
	if (config.peer_auth != AUTH_AUTO && !secret_is_waived())
		return status_fail(ST_BAD_SETTING, "peer_auth needs a secret: set peer_secret_file, too");
	/* A reload must not open the port that a start would refuse. */
	if (secret_known())
		KV_TRY(secret_check_peer_port());
	if (page != NULL)
		secret_wipe(&page->known, sizeof page->known);
	return ST_OK;
}

Status
secret_make_file(const char *path)
{
	uint8_t key[SECRET_SIZE];
	char text[LINE_SIZE + 2];
	Status st, closed;
	int fd;

	if (access(path, F_OK) == 0)
		return status_fail(
			ST_USAGE,
			"\"%s\" exists already, and nodes may need what it holds. To change a secret, make another "
			"file and add its line to this one (doc/setup.md)",
			path);
	KV_TRY(proc_random(key, sizeof key));
	KV_TRY(fs_open(path, FS_CREATE_NEW, &fd));
	for (size_t i = 0; i < sizeof key; i++)
		snprintf(text + 2 * i, sizeof text - 2 * i, "%02x", key[i]);
	text[LINE_SIZE] = '\n';
	st = fs_pwrite(fd, text, LINE_SIZE + 1, 0);
	if (st == ST_OK)
		st = fs_sync(fd);
	secret_wipe(key, sizeof key);
	secret_wipe(text, sizeof text);
	closed = fs_close(fd);
	return st != ST_OK ? st : closed;
}

/* ---- proofs */

bool
secret_known(void)
{
	return page != NULL && page->known.n > 0;
}

int
secret_count(void)
{
	return page != NULL ? page->known.n : 0;
}

bool
secret_required(void)
{
	return config.peer_auth == AUTH_REQUIRE || (config.peer_auth == AUTH_AUTO && secret_known());
}

void
secret_prove(int line, const SecretClaim *c, uint8_t proof[SECRET_PROOF])
{
	/* The purpose includes its NUL, so that claims with different purposes never give the same bytes. */
	Slice pieces[] = { slice_of(c->purpose, strlen(c->purpose) + 1), c->said[0], c->said[1] };

	/* A reload may remove all secrets between two steps of a login, which then fails. */
	KV_DEBUG_ASSERT(page != NULL && line >= 0 && (line == 0 || line < page->known.n));
	hmac_sha256(slice_of(page->known.key[line], SECRET_SIZE), pieces, 3, proof);
}

bool
secret_proves(int line, const SecretClaim *c, const uint8_t proof[SECRET_PROOF])
{
	uint8_t want[SECRET_PROOF];

	if (!secret_known() || line < 0 || line >= page->known.n)
		return false;
	secret_prove(line, c, want);
	return secret_equal(want, proof, sizeof want);
}

int
secret_of_proof(const SecretClaim *c, const uint8_t proof[SECRET_PROOF])
{
	for (int i = 0; secret_known() && i < page->known.n; i++)
		if (secret_proves(i, c, proof))
			return i;
	return SECRET_NONE;
}
