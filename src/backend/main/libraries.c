/*
 * libraries.c
 *	  Prints the versions of the server's libraries, for --version.
 *
 * It asks the libraries themselves, because a shared library may be newer than its headers were.
 *
 * src/backend/main/libraries.c
 */
#include "rusd.h"

#include <ares.h>
#include <crypt.h>
#include <gnu/libc-version.h>
#include <jansson.h>
#include <nghttp2/nghttp2.h>
#include <protobuf-c/protobuf-c.h>
#include <seccomp.h>
#include <yaml.h>
#include <zlib.h>
#include <zstd.h>

#include "libraries.h"
#include "network/tls/tls.h"

void
libraries_print_versions(void)
{
	const struct scmp_version *seccomp = seccomp_version();

	printf("c-ares: %s\n", ares_version(NULL));
	printf("glibc: %s\n", gnu_get_libc_version());
	printf("jansson: %s\n", jansson_version_str());
	printf("libseccomp: %u.%u.%u\n", seccomp->major, seccomp->minor, seccomp->micro);
	printf("libxcrypt: %s\n", XCRYPT_VERSION_STR); /* it has no function for this */
	printf("libyaml: %s\n", yaml_get_version_string());
	printf("libzstd: %s\n", ZSTD_versionString());
	printf("nghttp2: %s\n", nghttp2_version(0)->version_str);
	printf("protobuf-c: %s\n", protobuf_c_version());
	printf("zlib: %s\n", zlibVersion());
	/* Scripts may expect this line last, as in the tools. */
	printf("OpenSSL: %s\n", tls_library_version());
}
