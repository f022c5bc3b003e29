/*
 * tls_own.c - the context that a server meets its clients with, from the settings tls, tls_cert_file and so on.
 *
 * A renewed certificate should take effect without a restart, but loading it for each client is expensive. So the
 * loaded *context* is kept with its *signs*, the settings and what stat() says of the files, and is made again when
 * they differ.
 *
 * Postmaster: at the start, at each reload and now and then, so that it can say what is wrong. Backends inherit what it
 * has, and look again before each handshake: three calls of stat(), and a new certificate counts at once. No locks.
 */
#include <string.h>

#include "common/config.h"
#include "port/fs.h"
#include "file_sign.h"
#include "port/secret.h"
#include "port/tls.h"

/* The settings and file states from which the context was made. The context is made again when they change. */
typedef struct Signs {
	int64_t tls, tls_min_version, nodes, peer_ca, peer_auth;
	FileSigns files;
} Signs;

static TlsContext *own;
static Signs last;
static bool has_checked;

static Signs
signs(void)
{
	const char *const names[] = { config.tls_cert_file, config.tls_key_file, config.tls_ca_file };
	Signs s;

	/* Clear the padding, too, because the struct is compared as bytes. */
	memset(&s, 0, sizeof s);
	s.tls = config.tls;
	s.tls_min_version = config.tls_min_version;
	s.nodes = tls_nodes();
	s.peer_ca = config.peer_ca_file[0] != '\0';
	s.peer_auth = secret_required();
	file_signs(names, &s.files);
	return s;
}

const char *
tls_own_key_file(void)
{
	return config.tls_key_file[0] != '\0' ? config.tls_key_file : config.tls_cert_file;
}

bool
tls_own_key_may_be_open(void)
{
	return config.redis_only || fs_is_read_only(tls_own_key_file());
}

static Status
make(TlsContext **out)
{
	TlsOptions f = { .cert = config.tls_cert_file,
					 .key = config.tls_key_file,
					 .ca = config.tls_ca_file,
					 .key_may_be_open = tls_own_key_may_be_open(),
					 .tls12 = config.tls_min_version == 0 };
	bool files = f.cert[0] != '\0' || f.key[0] != '\0';

	*out = NULL;
	if (config.tls != TLS_OFF && !tls_built())
		return status_fail(ST_BAD_SETTING, "tls: " TLS_NOT_BUILT);
	if (config.tls == TLS_OFF && f.ca[0] != '\0')
		return status_fail(ST_BAD_SETTING, "tls_ca_file is set, but tls = off: set tls = on, or remove it");
	if (config.tls == TLS_OFF)
		return files && config.peer_ca_file[0] == '\0'
				   ? status_fail(ST_BAD_SETTING,
								 "tls_cert_file or tls_key_file is set, but tls = off: set tls = on, "
								 "or remove them")
				   : ST_OK;
	if (!files)
		return status_fail(ST_BAD_SETTING, "tls needs a certificate: set tls_cert_file and tls_key_file");
	if (config.tls == TLS_REQUIRE && config.peer_port != 0 && tls_nodes() == TLS_NODES_PLAIN)
		return status_fail(ST_BAD_SETTING,
						   "tls = require in a cluster %s, because the nodes have to encrypt what they "
						   "forward to each other",
						   secret_known() ? "does not work with peer_tls = off: remove that setting"
										  : "needs peer_secret_file");
	if (config.tls == TLS_CERTIFICATE && f.ca[0] == '\0')
		return status_fail(ST_BAD_SETTING,
						   "tls = certificate needs the CA of the clients' certificates: set tls_ca_file");
	if (config.tls == TLS_CERTIFICATE && config.peer_port != 0 &&
		(!secret_required() || tls_nodes() != TLS_NODES_REQUIRE))
		return status_fail(
			ST_BAD_SETTING,
			"tls = certificate in a cluster needs %s: otherwise anybody could copy the data as a node",
			!secret_known()      ? "peer_secret_file"
			: !secret_required() ? "peer_auth = require"
								 : "peer_tls = require");
	return tls_server_context(&f, out);
}

Status
tls_own_load(void)
{
	Signs now = signs();
	TlsContext *next;
	Status st;

	if (has_checked && memcmp(&now, &last, sizeof now) == 0)
		return ST_OK;
	has_checked = true;
	last =
		now; /* This is the state before the files are read, so the next call notices a change meanwhile. */
	st = make(&next);
	if (st != ST_OK)
		return st;
	tls_context_free(own);
	own = next;
	return ST_OK;
}

const TlsContext *
tls_own(void)
{
	return own;
}

void
tls_own_validity(TlsValidity *out)
{
	const TlsContext *const contexts[] = { own, config.peer_ca_file[0] != '\0' ? tls_node_server() : NULL };

	/* Both contexts show the same certificate. They differ only in their CAs, and so in when they expire. */
	memset(out, 0, sizeof *out);
	for (size_t i = 0; i < sizeof contexts / sizeof contexts[0]; i++) {
		const TlsValidity *v = contexts[i] != NULL ? tls_context_validity(contexts[i]) : NULL;

		if (v != NULL && v->ends.at != 0 && (out->ends.at == 0 || v->ends.at < out->ends.at))
			*out = *v;
	}
}

int64_t
tls_own_ends(void)
{
	TlsValidity v;

	tls_own_validity(&v);
	return v.ends.at;
}
