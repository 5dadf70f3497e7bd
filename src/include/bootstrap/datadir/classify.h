/*
 * classify.h
 *	  What a data directory holds, for the server and all tools.  Nothing here writes or logs.
 *
 * src/include/bootstrap/datadir/classify.h
 */
#ifndef DATADIR_CLASSIFY_H
#define DATADIR_CLASSIFY_H

/* datadir_open() accepts the first three. */
typedef enum DirKind
{
	DIR_EMPTY,         /* absent, or only what a start creates before it has a WAL */
	DIR_REMNANT,       /* other files but no store, as after a removal or an interrupted start */
	DIR_MEMBER,        /* a member, even a corrupt one or one that still joins */
	DIR_UNELECTED,     /* a member that has never seen a leader: only from datadir_read_member() */
	DIR_ETCD,          /* etcd's data, or an unfinished takeover */
	DIR_STRAY_ETCD,    /* files of etcd that cannot be taken over, and no control record */
	DIR_UNDOING,       /* rusdctl undo-takeover has not finished */
	DIR_SETTING_ASIDE, /* rusdctl set-aside has not finished */
	DIR_RESTORING,     /* a restore has not finished */
	DIR_DETACHED,      /* "member" of the legacy layout, without the data next to it */
	DIR_TWO_LAYOUTS,   /* data both in "member" and next to it */
	DIR_POSTGRES,
	DIR_UNVERSIONED, /* file names that rusd uses, without RUSD_VERSION */
	DIR_UNREADABLE
} DirKind;

/* The data directory, or "member" in it.  Each file name is one example, or "". */
typedef struct DirListing
{
	char path[PATH_MAX];
	int error; /* errno, if anything in it could not be examined */
	bool has_version;
	bool has_control;
	bool has_lock;
	bool has_data_file;
	bool has_rusd_files; /* RUSD_VERSION, a control record or a WAL: any of them may be lost */
	bool has_content;    /* more than DIR_EMPTY allows */
	char written[NAME_MAX + 1]; /* rusd would overwrite it */
	char unknown[NAME_MAX + 1];
	char denied[NAME_MAX + 1]; /* rusd needs it, but may not read and write it */
} DirListing;

/* It points into itself, so it cannot be copied. */
typedef struct DirFacts
{
	DirKind kind;
	bool is_legacy;      /* the server keeps its data next to "member" */
	bool is_replaceable; /* a restore would overwrite no data */
	DirListing top, member;
	const DirListing *data;  /* where to read: `member` if it has rusd's data, otherwise `top` */
	const DirListing *cause; /* the one that decided `kind` */
} DirFacts;

/* `wal_dir` is --wal-dir, or "".  Returns facts->kind, and sets errno for DIR_UNREADABLE. */
extern DirKind datadir_classify(const char *path, const char *wal_dir, DirFacts *facts);
/* Reads the WAL of a DIR_MEMBER, which may prove DIR_UNELECTED, or DIR_UNREADABLE with errno. */
extern DirKind datadir_read_member(const DirFacts *facts);
/* False only if there is no store, or a member whose WAL proves that no client has written. */
extern bool datadir_may_have_writes(DirFacts *facts);

/* For fs_each(): is this never content, like "lost+found"? */
extern bool datadir_is_ignored(void *arg, int directory, const char *name);
/* Does rusd create a file of this name next to the data, other than "wal" and "snap"? */
extern bool datadir_is_own(const char *name);
/* Does a file of rusd's WAL have this name? */
extern bool datadir_is_of_log(const char *name);
extern bool datadir_has_etcd_wal(const char *wal);

#endif /* DATADIR_CLASSIFY_H */
