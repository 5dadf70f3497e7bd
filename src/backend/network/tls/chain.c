/*
 * chain.c
 *	  Certificate chain verification: X509_verify_cert(), with etcd's policy.
 *
 * Certificates that work with etcd must keep working, which takes three adjustments [tls-5]:
 *
 * - Only extended key usage determines a certificate's purpose.
 * - OpenSSL commits to the first plausible issuer, but a renewed or cross-signed CA has several
 *   certificates with one name.  After a failure, verification is repeated without the failed link.
 * - A leaf may have the same subject as its CA, which OpenSSL mistakes for a self-signed one.
 *
 * OpenSSL also compares excluded DNS names literally, so a wildcard could stand for one of them.
 *
 * src/backend/network/tls/chain.c
 */
#include "rusd.h"

#include <strings.h>

#include "tls_int.h"

/* These bound the work that an unauthenticated client can cause. */
#define ATTEMPTS_MAX 100
#define INTERMEDIATES_MAX 16

/* Excludes MD5 and SHA-1. */
#define SIGNATURE_BITS_MIN 112

typedef struct ChainLink
{
	const X509 *subject;
	const X509 *issuer;
} ChainLink;

/* The store or the presented chain keeps every certificate here alive. */
typedef struct Verification
{
	X509_STORE_CTX *request;
	uint32_t usage;
	int64_t now;
	ChainLink failed[ATTEMPTS_MAX];
	int failed_count;
} Verification;

/* OpenSSL 4.0 changed the signature of X509_STORE_CTX_check_issued_fn. */
#if OPENSSL_VERSION_MAJOR >= 4
typedef const X509 CallbackCert;
#else
typedef X509 CallbackCert;
#endif

/* Only selects candidates.  Key IDs are ignored because reissuing a CA may change them. */
static int
is_candidate_issuer(X509_STORE_CTX *attempt, CallbackCert *subject, CallbackCert *issuer)
{
	const Verification *verification = X509_STORE_CTX_get_app_data(attempt);

	if (X509_NAME_cmp(X509_get_issuer_name(subject), X509_get_subject_name(issuer)) != 0)
		return 0;
	for (int i = 0; verification != NULL && i < verification->failed_count; i++)
		if (verification->failed[i].subject == subject && verification->failed[i].issuer == issuer)
			return 0;
	return 1;
}

/* Uses a new X509_STORE_CTX, because libssl has set its own purpose in the request. */
static X509_STORE_CTX *
attempt_new(Verification *verification, X509 *leaf)
{
	X509_STORE_CTX *request = verification->request, *attempt = X509_STORE_CTX_new();
	int level = X509_VERIFY_PARAM_get_auth_level(X509_STORE_CTX_get0_param(request));
	int trust =
		verification->usage == XKU_SSL_CLIENT ? X509_TRUST_SSL_CLIENT : X509_TRUST_SSL_SERVER;

	if (attempt != NULL &&
		X509_STORE_CTX_init(attempt, X509_STORE_CTX_get0_store(request), leaf,
							X509_STORE_CTX_get0_untrusted(request)) == 1 &&
		X509_STORE_CTX_set_app_data(attempt, verification) == 1)
	{
		X509_VERIFY_PARAM *param = X509_STORE_CTX_get0_param(attempt);

		X509_VERIFY_PARAM_set_time(param, (time_t) verification->now);
		X509_VERIFY_PARAM_set_depth(param, INTERMEDIATES_MAX);
		X509_VERIFY_PARAM_set_auth_level(param, level > DEFAULT_SECURITY_LEVEL ? level : 1);
		X509_VERIFY_PARAM_set_hostflags(param, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
		X509_STORE_CTX_set_flags(attempt, X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_POLICY_CHECK);
		if (X509_VERIFY_PARAM_set_trust(param, trust) == 1 &&
			X509_VERIFY_PARAM_add0_policy(param, OBJ_nid2obj(NID_any_policy)) == 1)
			return attempt;
	}
	X509_STORE_CTX_free(attempt);
	return NULL;
}

static Bytes
without_final_dot(const ASN1_IA5STRING *name)
{
	Bytes text = {ASN1_STRING_get0_data(name), (size_t) ASN1_STRING_length(name)};

	if (text.length > 0 && text.data[text.length - 1] == '.')
		text.length--;
	return text;
}

/* Returns a name from its first dot on. */
static Bytes
parent_domain(Bytes name)
{
	while (name.length > 0 && name.data[0] != '.')
		bytes_skip(&name, 1);
	return name;
}

static bool
name_ends_with(Bytes name, Bytes end)
{
	return end.length > 0 && name.length >= end.length &&
		   strncasecmp((const char *) name.data + name.length - end.length, (const char *) end.data,
					   end.length) == 0;
}

/* Can the certificate's `name` match a host in the `excluded` subtree? */
static bool
reaches_subtree(Bytes name, Bytes excluded)
{
	Bytes parent = parent_domain(name);

	if (name_ends_with(name, excluded))
	{
		size_t start = name.length - excluded.length;

		if (start == 0 || excluded.data[0] == '.' || name.data[start - 1] == '.')
			return true;
	}
	return name.length > 0 && name.data[0] == '*' &&
		   parent.length == parent_domain(excluded).length && name_ends_with(excluded, parent);
}

/* Also true if an extension cannot be read. */
static bool
has_excluded_name(const X509 *leaf, const X509 *ca)
{
	int state; /* -1: the extension is absent */
	NAME_CONSTRAINTS *limits = X509_get_ext_d2i(ca, NID_name_constraints, &state, NULL);
	GENERAL_NAMES *names;
	bool found;

	if (limits == NULL)
		return state != -1;
	names = X509_get_ext_d2i(leaf, NID_subject_alt_name, &state, NULL);
	found = names == NULL && state != -1;
	for (int i = 0; !found && i < sk_GENERAL_SUBTREE_num(limits->excludedSubtrees); i++)
	{
		const GENERAL_NAME *base = sk_GENERAL_SUBTREE_value(limits->excludedSubtrees, i)->base;

		for (int k = 0; !found && base->type == GEN_DNS && k < sk_GENERAL_NAME_num(names); k++)
		{
			const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, k);

			found = name->type == GEN_DNS && reaches_subtree(without_final_dot(name->d.dNSName),
															 without_final_dot(base->d.dNSName));
		}
	}
	GENERAL_NAMES_free(names);
	NAME_CONSTRAINTS_free(limits);
	return found;
}

static bool
attempt_run(const Verification *verification, X509_STORE_CTX *attempt)
{
	const STACK_OF(X509) * chain;

	if (X509_verify_cert(attempt) != 1)
		return false;
	chain = X509_STORE_CTX_get0_chain(attempt);
	for (int i = 0; i < sk_X509_num(chain); i++)
	{
		X509 *certificate = sk_X509_value(chain, i);
		const EVP_PKEY *key = X509_get0_pubkey(certificate);
		int error = X509_V_OK;

		/* All bits are set if the extension is absent. */
		if ((X509_get_extended_key_usage(certificate) & (verification->usage | XKU_ANYEKU)) == 0)
			error = X509_V_ERR_INVALID_PURPOSE;
		/* Security level 1 alone would admit slightly shorter keys. */
		else if (EVP_PKEY_is_a(key, "RSA") && EVP_PKEY_get_bits(key) < RSA_BITS_MIN)
			error = i == 0 ? X509_V_ERR_EE_KEY_TOO_SMALL : X509_V_ERR_CA_KEY_TOO_SMALL;
		else if (i > 0 && has_excluded_name(sk_X509_value(chain, 0), certificate))
			error = X509_V_ERR_EXCLUDED_VIOLATION;
		if (error != X509_V_OK)
		{
			X509_STORE_CTX_set_error(attempt, error);
			X509_STORE_CTX_set_error_depth(attempt, error == X509_V_ERR_EXCLUDED_VIOLATION ? 0 : i);
			return false;
		}
	}
	return true;
}

/* Excludes the link that made an attempt fail.  Returns false if no other chain can succeed. */
static bool
exclude_failed_link(Verification *verification, const X509_STORE_CTX *attempt)
{
	const STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(attempt);
	int issuer = X509_STORE_CTX_get_error_depth(attempt);

	if (X509_STORE_CTX_get_error(attempt) == X509_V_ERR_CERT_SIGNATURE_FAILURE)
		issuer++;
	else if (issuer == 0)
		issuer = sk_X509_num(chain) - 1; /* the leaf may violate a constraint of any CA */
	if (issuer < 1 || issuer >= sk_X509_num(chain))
		return false;
	verification->failed[verification->failed_count++] =
		(ChainLink){sk_X509_value(chain, issuer - 1), sk_X509_value(chain, issuer)};
	return verification->failed_count < ATTEMPTS_MAX;
}

/* Returns the verified chain, or NULL after storing the reason in the request. */
static STACK_OF(X509) * verify_with_retries(Verification *verification, X509 *leaf)
{
	STACK_OF(X509) *chain = NULL;
	X509_STORE_CTX *attempt;
	bool retry = true, report = true;

	while (chain == NULL && retry && (attempt = attempt_new(verification, leaf)) != NULL)
	{
		if (attempt_run(verification, attempt))
		{
			chain = X509_STORE_CTX_get1_chain(attempt);
			retry = false;
		}
		else
		{
			int error = X509_STORE_CTX_get_error(attempt);
			X509 *culprit = sk_X509_value(X509_STORE_CTX_get0_chain(attempt),
										  X509_STORE_CTX_get_error_depth(attempt));

			/* Prefer the first error that a wrong or excluded issuer does not explain. */
			if (report && (verification->failed_count == 0 ||
						   error != X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY))
			{
				X509_STORE_CTX_set_error(verification->request, error);
				X509_STORE_CTX_set_current_cert(verification->request,
												culprit != NULL ? culprit : leaf);
				report = error == X509_V_ERR_CERT_SIGNATURE_FAILURE;
			}
			retry = exclude_failed_link(verification, attempt);
		}
		X509_STORE_CTX_free(attempt);
	}
	return chain;
}

/* Checks validity period, key, extensions and purpose, but not who issued the certificate. */
static bool
is_valid_alone(Verification *verification, X509 *certificate)
{
	X509_STORE_CTX *attempt = attempt_new(verification, certificate);
	STACK_OF(X509) *anchors = sk_X509_new_null();
	bool valid = attempt != NULL && anchors != NULL && sk_X509_push(anchors, certificate) > 0;

	if (valid)
	{
		X509_STORE_CTX_set0_untrusted(attempt, NULL);
		X509_STORE_CTX_set0_trusted_stack(attempt, anchors);
		valid = attempt_run(verification, attempt);
	}
	X509_STORE_CTX_free(attempt);
	sk_X509_free(anchors);
	return valid;
}

/*
 * For a leaf with its CA's subject and no authority key ID, as Go's tools issue it.  OpenSSL cannot
 * link the two, so this requires a direct signature by a trusted CA without name constraints.
 */
static STACK_OF(X509) * verify_same_subject(Verification *verification, X509 *leaf)
{
	STACK_OF(X509) * trusted, *chain = NULL;
	int bits;

	if (X509_get_signature_info(leaf, NULL, NULL, &bits, NULL) != 1 || bits < SIGNATURE_BITS_MIN ||
		!is_valid_alone(verification, leaf))
		return NULL;
	trusted = X509_STORE_CTX_get1_certs(verification->request, X509_get_issuer_name(leaf));
	for (int i = 0; chain == NULL && i < sk_X509_num(trusted); i++)
	{
		X509 *ca = sk_X509_value(trusted, i);

		if (X509_check_ca(ca) == 0 || X509_get_ext_by_NID(ca, NID_name_constraints, -1) >= 0 ||
			X509_verify(leaf, X509_get0_pubkey(ca)) != 1 || !is_valid_alone(verification, ca))
			continue;
		chain = sk_X509_new_null();
		if (X509_add_cert(chain, leaf, X509_ADD_FLAG_UP_REF) != 1 ||
			X509_add_cert(chain, ca, X509_ADD_FLAG_UP_REF) != 1)
		{
			sk_X509_pop_free(chain, X509_free);
			chain = NULL;
		}
	}
	sk_X509_pop_free(trusted, X509_free);
	return chain;
}

bool
tls_verify_chain(X509_STORE_CTX *request, uint32_t usage, int64_t now)
{
	Verification verification = {.request = request, .usage = usage, .now = now};
	X509 *leaf = X509_STORE_CTX_get0_cert(request);
	STACK_OF(X509) * chain;

	X509_STORE_set_check_issued(X509_STORE_CTX_get0_store(request), is_candidate_issuer);
	X509_STORE_CTX_set_current_cert(request, leaf);
	chain = verify_with_retries(&verification, leaf);
	if (chain == NULL &&
		X509_STORE_CTX_get_error(request) == X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT)
		chain = verify_same_subject(&verification, leaf);
	if (chain == NULL)
	{
		if (X509_STORE_CTX_get_error(request) == X509_V_OK)
			X509_STORE_CTX_set_error(request, X509_V_ERR_OUT_OF_MEM);
		return false;
	}
	X509_STORE_CTX_set_error(request, X509_V_OK);
	X509_STORE_CTX_set0_verified_chain(request, chain);
	return true;
}
