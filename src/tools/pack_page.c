/*
 * pack_page.c - a web page and the files that it names, as one C source: run by the build.
 *
 *   pack_page PAGE.html > PAGE.c
 *
 * The server has its web console compiled in as one page, so it needs no files for it. The sources are ordinary HTML,
 * CSS and JavaScript modules, which this tool bundles. It parses none of them, so these three must be on lines of their
 * own:
 *
 *   <link rel="stylesheet" href="X.css">          becomes <style>, with the contents of X.css
 *   <script type="module" src="X.js"></script>    becomes <script>, with X.js and all that it imports, each once
 *   import { a, b } from './Y.js';                in a script: left out, for Y.js stands before it
 *
 * All modules end up in one scope, so their top-level names must differ, and `export` is removed. The output also has a
 * Content-Security-Policy with the digests of the style and the script, so that a browser runs nothing else.
 */
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/sha256.h"

#define FILES_MAX 64
#define NAMES_MAX 1024
#define PATH_MAX_BYTES 512

static void __attribute__((format(printf, 1, 2), noreturn))
fail(const char *format, ...)
{
	va_list args;

	va_start(args, format);
	fputs("pack_page: ", stderr);
	vfprintf(stderr, format, args);
	fputc('\n', stderr);
	va_end(args);
	exit(1);
}

/* ---- texts ---------------------------------------------------------------- */

typedef struct Text {
	/* The text, with a NUL after it. This is NULL while the text is empty. */
	char *data;
	size_t len, cap;
} Text;

static void
append(Text *t, const char *from, size_t n)
{
	if (t->data == NULL || t->len + n + 1 > t->cap) {
		char *grown;

		t->cap = (t->len + n + 1) * 2;
		grown = realloc(t->data, t->cap);
		if (grown == NULL)
			fail("out of memory");
		t->data = grown;
	}
	if (n > 0)
		memcpy(t->data + t->len, from, n);
	t->len += n;
	t->data[t->len] = '\0';
}

static void
append_string(Text *t, const char *s)
{
	append(t, s, strlen(s));
}

static Text
read_file(const char *path)
{
	FILE *in = fopen(path, "rb");
	char piece[4096];
	Text t = { 0 };
	size_t n;

	if (in == NULL)
		fail("cannot open %s", path);
	append(&t, "", 0);
	while ((n = fread(piece, 1, sizeof piece, in)) > 0)
		append(&t, piece, n);
	if (ferror(in))
		fail("cannot read %s", path);
	fclose(in);
	if (t.len == 0 || t.data[t.len - 1] != '\n' || strlen(t.data) != t.len || strchr(t.data, '\r') != NULL)
		fail("%s is no text of lines that end in LF", path);
	return t;
}

/* ---- digests ------------------------------------------------------------- */

/* Writes the digest of the text in base64, as Content-Security-Policy wants it. */
static void
digest(const Text *t, char out[45])
{
	static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
	uint8_t sum[SHA256_SIZE + 1] = { 0 };
	Sha256 h;

	sha256_begin(&h);
	sha256_add(&h, t->data, t->len);
	sha256_end(&h, sum);
	for (int i = 0; i < 43; i++) {
		int bit = 6 * i;

		out[i] = letters[(sum[bit / 8] << 8 | sum[bit / 8 + 1]) >> (10 - bit % 8) & 63];
	}
	out[43] = '=';
	out[44] = '\0';
}

/* ---- parts ---------------------------------------------------------------- */

static char folder[PATH_MAX_BYTES];

/* A script and those that it imports were taken. */
static char taken[FILES_MAX][PATH_MAX_BYTES];
static int taken_count;

static bool
take(const char *name)
{
	for (int i = 0; i < taken_count; i++)
		if (strcmp(taken[i], name) == 0)
			return false;
	if (taken_count == FILES_MAX || strlen(name) >= PATH_MAX_BYTES)
		fail("%s: too many files, or too long a name", name);
	snprintf(taken[taken_count++], PATH_MAX_BYTES, "%s", name);
	return true;
}

static Text
read_part(const char *name)
{
	char path[2 * PATH_MAX_BYTES];
	Text t;

	snprintf(path, sizeof path, "%s%s", folder, name);
	t = read_file(path);
	/* A browser would end the script or style at these sequences. */
	if (strstr(t.data, "</s") != NULL || strstr(t.data, "<!--") != NULL)
		fail("%s: write \"</s\" and \"<!--\" in another way", path);
	return t;
}

/*
 * Copies the text between `before` and `after` at p to `out`. Returns false if the text at p does not have that form.
 */
static bool
between(const char *p, const char *before, const char *after, char out[PATH_MAX_BYTES])
{
	const char *end;

	if (strncmp(p, before, strlen(before)) != 0)
		return false;
	p += strlen(before);
	end = strstr(p, after);
	if (end == NULL || end - p >= PATH_MAX_BYTES || memchr(p, '\n', (size_t) (end - p)) != NULL)
		return false;
	memcpy(out, p, (size_t) (end - p));
	out[end - p] = '\0';
	return true;
}

/*
 * Checks that the name which a top-level line of a script declares is new. Browsers refuse a whole script that declares
 * one name twice.
 */
static void
check_name(const char *line, const char *file)
{
	static const char *const words[] = { "async ", "function ", "const ", "let ", "class " };
	static char names[NAMES_MAX][64];
	static int count;
	const char *p = line;
	size_t n;

	for (size_t i = 0; i < sizeof words / sizeof *words; i++)
		if (strncmp(p, words[i], strlen(words[i])) == 0)
			p += strlen(words[i]);
	n = strcspn(p, " (=;{\n");
	if (p == line || n == 0)
		return;
	if (count == NAMES_MAX || n >= sizeof *names)
		fail("%s: too many names, or too long a one: %.*s", file, (int) n, p);
	snprintf(names[count], sizeof *names, "%.*s", (int) n, p);
	for (int i = 0; i < count; i++)
		if (strcmp(names[i], names[count]) == 0)
			fail("%s: another script has a %s, too", file, names[i]);
	count++;
}

static void
add_script(Text *out, const char *name)
{
	Text t = read_part(name);
	char other[PATH_MAX_BYTES];

	for (char *p = t.data, *next; *p != '\0'; p = next) {
		next = strchr(p, '\n') + 1;
		if (strncmp(p, "import ", 7) == 0) {
			char *from = strstr(p, " from ");

			if (from == NULL || !between(from, " from './", "';\n", other))
				fail("%s: an import is written: import { a, b } from './FILE.js';", name);
			if (take(other))
				add_script(out, other);
			next = strchr(from, '\n') + 1;
		} else {
			size_t skip = strncmp(p, "export ", 7) == 0 ? 7 : 0;

			check_name(p + skip, name);
			append(out, p + skip, (size_t) (next - p) - skip);
		}
	}
	free(t.data);
}

/* ---- the page ------------------------------------------------------------- */

typedef struct Page {
	Text html;
	char style[45], script[45], all[45];
} Page;

static void
add_part(Page *page, const char *before, const Text *part, const char *after, char sum[45])
{
	digest(part, sum);
	append_string(&page->html, before);
	append(&page->html, part->data, part->len);
	append_string(&page->html, after);
}

static Page
pack(const char *path)
{
	Text t = read_file(path), part = { 0 };
	char name[PATH_MAX_BYTES];
	Page page = { 0 };

	for (char *p = t.data, *next; *p != '\0'; p = next) {
		next = strchr(p, '\n') + 1;
		part.len = 0;
		if (between(p, "<link rel=\"stylesheet\" href=\"", "\">\n", name)) {
			Text style = read_part(name);

			add_part(&page, "<style>", &style, "</style>\n", page.style);
			free(style.data);
		} else if (between(p, "<script type=\"module\" src=\"", "\"></script>\n", name)) {
			take(name);
			add_script(&part, name);
			add_part(&page, "<script type=\"module\">", &part, "</script>\n", page.script);
		} else {
			append(&page.html, p, (size_t) (next - p));
		}
	}
	if (page.style[0] == '\0' || page.script[0] == '\0')
		fail("%s: the line of the stylesheet or of the script is missing", path);
	digest(&page.html, page.all);
	free(t.data);
	free(part.data);
	return page;
}

/* Prints the text as C string literals, one for each line. */
static void
print_text(const Text *t)
{
	for (size_t i = 0; i < t->len; i++) {
		unsigned char c = (unsigned char) t->data[i];

		if (i == 0 || t->data[i - 1] == '\n')
			fputs("\t\"", stdout);
		if (c == '\n')
			fputs("\\n\"\n", stdout);
		else if (c < ' ' || c >= 0x7f || c == '"' || c == '\\' || c == '?')
			printf("\\%03o", c);
		else
			putchar(c);
	}
}

int
main(int argc, char **argv)
{
	const char *slash;
	Page page;

	if (argc != 2 || strlen(argv[1]) >= PATH_MAX_BYTES)
		fail("usage: pack_page PAGE.html");
	slash = strrchr(argv[1], '/');
	snprintf(folder, sizeof folder, "%.*s", slash != NULL ? (int) (slash + 1 - argv[1]) : 0, argv[1]);
	page = pack(argv[1]);
	printf("/* Made by pack_page from %s. */\n#include \"console_page.h\"\n\n", argv[1]);
	printf("const char console_page_tag[] = \"\\\"%.22s\\\"\";\n", page.all);
	printf(
		"const char console_page_policy[] =\n\t\"default-src 'none'; connect-src 'self'; img-src data:; "
		"style-src 'sha256-%s'; \"\n\t\"script-src 'sha256-%s'; \"\n\t\"require-trusted-types-for 'script'; "
		"trusted-types 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'\";\n",
		page.style, page.script);
	printf("const size_t console_page_len = %zu;\nconst char console_page[] =\n", page.html.len);
	print_text(&page.html);
	puts("\t;");
	free(page.html.data);
	return fflush(stdout) == 0 && !ferror(stdout) ? 0 : 1;
}
