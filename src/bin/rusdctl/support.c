/*
 * support.c
 *	  What every command needs: failing, memory, the program name, passwords and child programs.
 *
 * src/bin/rusdctl/support.c
 */
#include "rusd_fe.h"

#include <ctype.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#include "base/port/forbidden.h"
#include "base/port/fork.h"
#include "base/port/thread.h"
#include "base/utils/textfile.h"
#include "base/utils/utf8.h"
#include "ctl.h"

/* ---- ending the program ---- */

void
leave(int status)
{
	struct pollfd output = {.fd = STDOUT_FILENO};

	if (fflush(stdout) != 0 || ferror(stdout))
	{
		/* Ask the pipe itself, because errno may be that of a later call. */
		if (poll(&output, 1, 0) == 1 && (output.revents & POLLERR) != 0)
			exit(EXIT_NO_READER);
		fprintf(stderr, "Error: could not write to standard output: %s\n", strerror(errno));
		exit(EXIT_IO);
	}
	exit(status);
}

void
ctl_fail(int status, const char *format, ...)
{
	va_list args;

	fflush(stdout);
	fputs("Error: ", stderr);
	va_start(args, format);
	vfprintf(stderr, format, args);
	va_end(args);
	fputc('\n', stderr);
	exit(status);
}

void
ctl_complain(const char *format, ...)
{
	va_list args;

	fflush(stdout);
	va_start(args, format);
	vfprintf(stderr, format, args);
	va_end(args);
	fputc('\n', stderr);
}

/* ---- memory: a list that lives as long as the program, the newest first ---- */

typedef struct Kept
{
	struct Kept *next;
	/* an answer to a call, which the protobuf library has allocated and must free, or NULL */
	ProtobufCMessage *answer;
	max_align_t data[];
} Kept;

static thread_local Kept *kept;

void *
ctl_alloc(size_t size)
{
	Kept *k = calloc(1, sizeof(Kept) + size);

	if (k == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	k->next = kept;
	kept = k;
	return k->data;
}

char *
ctl_printf(const char *format, ...)
{
	va_list args;
	int length;
	char *text;

	va_start(args, format);
	length = vsnprintf(NULL, 0, format, args);
	va_end(args);
	text = ctl_alloc((size_t) length + 1);
	va_start(args, format);
	vsnprintf(text, (size_t) length + 1, format, args);
	va_end(args);
	return text;
}

void
ctl_keep(ProtobufCMessage *answer)
{
	(void) ctl_alloc(0);
	kept->answer = answer;
}

const void *
ctl_mark(void)
{
	return kept;
}

void
ctl_release(const void *mark)
{
	while (kept != mark)
	{
		Kept *k = kept;

		kept = k->next;
		if (k->answer != NULL)
			protobuf_c_message_free_unpacked(k->answer, NULL);
		free(k);
	}
}

/* ---- threads ---- */

#define STACK_BYTES (1 << 20)

typedef struct Worker
{
	Thread thread;
	bool has_thread;
	void (*work)(void *item);
	void *item;
	Kept *kept;
} Worker;

static void *
worker_main(void *arg)
{
	Worker *worker = arg;

	worker->work(worker->item);
	worker->kept = kept;
	return NULL;
}

void
ctl_at_once(void (*work)(void *item), void *items, size_t count, size_t size)
{
	Worker *workers = ctl_alloc(count * sizeof(*workers));

	if (count > 1)
		forbidden_calls_hide();
	for (size_t i = 0; i < count; i++)
	{
		workers[i] = (Worker){.work = work, .item = (char *) items + i * size};
		workers[i].has_thread = count > 1 && thread_start(&workers[i].thread, STACK_BYTES, 0,
														  worker_main, &workers[i]) == 0;
	}
	for (Worker *worker = workers; worker < workers + count; worker++)
	{
		Kept **oldest = &worker->kept;

		/* At a PID limit, the command is only slower. */
		if (!worker->has_thread)
		{
			work(worker->item);
			continue;
		}
		thread_join(&worker->thread);
		while (*oldest != NULL)
			oldest = &(*oldest)->next;
		*oldest = kept;
		kept = worker->kept;
	}
}

/* ---- the program name ---- */

bool
is_etcdctl(void)
{
	return strcmp(ctl.name, "etcdctl") == 0;
}

bool
is_etcdutl(void)
{
	return strcmp(ctl.name, "etcdutl") == 0;
}

/* ---- input ---- */

/*
 * The terminal does not show what is typed.  If a signal ends or stops the program in the meantime,
 * the terminal is first set back to normal.
 */

#define LINE_BYTES 4096 /* the longest line that a terminal accepts */

const char *
behind_mark(const char *line)
{
	return line + (strncmp(line, "\xef\xbb\xbf", 3) == 0 ? 3 : 0);
}

/* Reads byte by byte, so that the rest of the input is left for the command. */
const char *
user_take_line(int fd)
{
	char *line = ctl_alloc(LINE_BYTES);
	const char *password;
	size_t length = 0;
	ssize_t n;

	while ((n = read(fd, line + length, 1)) == 1 && line[length] != '\n')
	{
		if (++length == LINE_BYTES)
			ctl_fail(EXIT_BAD_ARGS, "a password must not exceed %d bytes", LINE_BYTES - 1);
	}
	if (n != 1 && length == 0)
		return NULL;
	if (length > 0 && line[length - 1] == '\r')
		length--; /* a line end of Windows is "\r\n" */
	line[length] = '\0';
	for (size_t at = 0, n; at < length; at += n)
	{
		n = line[at] != '\0' ? utf8_length((const uint8_t *) line + at, length - at) : 0;
		if (n == 0)
			ctl_fail(EXIT_BAD_ARGS,
					 "the password is not valid UTF-8: save the password file as UTF-8");
	}
	password = behind_mark(line);
	/* Scripts that work with such a password must stay silent. */
	if (isatty(STDERR_FILENO) && text_has_stray_space(password, strlen(password)))
		fputs("Warning: the password begins or ends with a space or invisible character\n", stderr);
	return password;
}

/*
 * Reads a line without showing what is typed.  Returns NULL if the process was stopped meanwhile.
 * The caller must then ask again.
 */
static const char *
take_unseen(int tty, const char *question)
{
	struct termios usual;
	struct termios silent;
	sigset_t signals;
	sigset_t blocked;
	struct pollfd fds[] = {{.events = POLLIN}, {.fd = tty, .events = POLLIN}};
	const char *line = NULL;

	sigemptyset(&signals);
	for (const int *s = (const int[]){SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGTSTP, 0}; *s != 0; s++)
		sigaddset(&signals, *s);
	sigprocmask(SIG_BLOCK, &signals, &blocked);
	fds[0].fd = signalfd(-1, &signals, SFD_CLOEXEC);
	if (fds[0].fd < 0 || tcgetattr(tty, &usual) != 0)
		ctl_fail(EXIT_ERROR, "could not prompt for the password: %s", strerror(errno));
	silent = usual;
	silent.c_lflag &= (tcflag_t) ~ECHO;
	/*
	 * If this fails, the password is visible.  What was typed before the question is kept, because
	 * scripts do not wait for it.
	 */
	(void) tcsetattr(tty, TCSADRAIN, &silent);
	dprintf(tty, "%s", question);
	if (poll(fds, lengthof(fds), -1) > 0 && fds[0].revents == 0)
	{
		line = user_take_line(tty);
		line = line != NULL ? line : "";
	}
	/* After a signal, the next program must not find half a password. */
	(void) tcsetattr(tty, line != NULL ? TCSADRAIN : TCSAFLUSH, &usual);
	dprintf(tty, "\n");
	close(fds[0].fd);
	if (line == NULL)
		sigprocmask(SIG_UNBLOCK, &signals, NULL);
	sigprocmask(SIG_SETMASK, &blocked, NULL);
	return line;
}

/* What the command reads from standard input, or NULL if a password may come from there. */
static const char *input_use;

static bool
is_standard_input(const char *path)
{
	struct stat named, input;

	return path != NULL && stat(path, &named) == 0 && fstat(STDIN_FILENO, &input) == 0 &&
		   named.st_dev == input.st_dev && named.st_ino == input.st_ino;
}

void
reserve_input(const char *path, const char *use)
{
	if (is_standard_input(path) && !isatty(STDIN_FILENO))
		input_use = use;
}

const char *
ask_password(const char *question)
{
	const char *line =
		isatty(STDIN_FILENO) || input_use != NULL ? NULL : user_take_line(STDIN_FILENO);
	int tty;

	if (line != NULL)
		return line;
	tty = open("/dev/tty", O_RDWR | O_CLOEXEC);
	if (tty < 0 && input_use != NULL)
		ctl_fail(
			EXIT_BAD_ARGS,
			"no password: standard input carries %s, and there is no terminal to prompt on: add "
			"--password-file=FILE",
			input_use);
	if (tty < 0)
		ctl_fail(EXIT_BAD_ARGS,
				 "no password: none on standard input, and no terminal to prompt on");
	while (line == NULL)
		line = take_unseen(tty, question);
	close(tty);
	return line;
}

const char *
read_password(const char *path)
{
	const char *line = NULL;
	int fd;

	if (input_use != NULL && is_standard_input(path))
		ctl_fail(EXIT_BAD_ARGS, "--password-file %s: standard input carries %s", path, input_use);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd >= 0)
	{
		errno = 0;
		line = user_take_line(fd);
	}
	if (line == NULL)
		ctl_fail(EXIT_BAD_ARGS, "--password-file %s: %s", path,
				 errno != 0 ? strerror(errno) : "the file is empty");
	close(fd);
	return line;
}

/*
 * Reads an escape such as \x41, \101, \u00fc or \U0001f600, without its backslash.  \x41 and \101 are
 * bytes, the others are characters.  Writes at most four bytes, and sets *written to their number.
 * Returns the length of the escape, or 0 if it is wrong.
 */
static size_t
numeric_escape(const char *s, char *out, size_t *written)
{
	char digits[9] = {0};
	char *end;
	bool hex = !isdigit((unsigned char) *s);
	size_t want = *s == 'U' ? 8 : *s == 'u' ? 4 : hex ? 2 : 3;
	bool is_byte = want < 4;
	unsigned long value;

	strncpy(digits, s + hex, want);
	/* strtoul() would accept blanks, signs and 0x */
	if (strspn(digits, "0123456789abcdefABCDEF") != want)
		return 0;
	value = strtoul(digits, &end, hex ? 16 : 8);
	if (*end != '\0' || value > (is_byte ? 0xff : 0x10ffff) ||
		(!is_byte && value >= 0xd800 && value < 0xe000))
		return 0;
	*out = (char) value;
	*written = is_byte ? 1 : utf8_put((uint8_t *) out, (uint32_t) value);
	return want + hex;
}

char *
take_quoted(const char **at, size_t *length)
{
	static const char from[] = "abfnrtv\\\"'";
	static const char to[] = "\a\b\f\n\r\t\v\\\"'";
	const char *s = *at;
	char *word;
	size_t n = 0;

	if (*s++ != '"')
		return NULL;
	word = ctl_alloc(strlen(s) + 1);
	for (; *s != '"'; s++)
	{
		const char *known;

		if (*s == '\0')
			return NULL;
		if (*s != '\\')
		{
			word[n++] = *s;
			continue;
		}
		s++;
		known = *s != '\0' ? strchr(from, *s) : NULL;
		if (known != NULL)
			word[n++] = to[known - from];
		else
		{
			bool is_number = *s != '\0' && strchr("xuU0123", *s) != NULL;
			size_t written = 0;
			size_t used = is_number ? numeric_escape(s, &word[n], &written) : 0;

			if (used == 0)
				return NULL;
			n += written;
			s += used - 1;
		}
	}
	*at = s + 1;
	*length = n;
	return word;
}

/* ---- interrupts and other programs ---- */

int
interrupt_fd(void)
{
	static int fd = -1;
	sigset_t ends;
	struct sigaction hangup;

	if (fd >= 0)
		return fd;
	sigemptyset(&ends);
	sigaddset(&ends, SIGINT);
	sigaddset(&ends, SIGTERM);
	/*
	 * SIGHUP comes when the terminal is closed.  A command that was started with nohup ignores it,
	 * and must continue.
	 */
	if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN)
		sigaddset(&ends, SIGHUP);
	/*
	 * A shell makes background programs ignore SIGINT.  Restore its default action, because the
	 * descriptor never reports a signal that is ignored.
	 */
	(void) signal(SIGINT, SIG_DFL);
	sigprocmask(SIG_BLOCK, &ends, NULL);
	fd = signalfd(-1, &ends, SFD_CLOEXEC);
	if (fd < 0)
		ctl_fail(EXIT_ERROR, "could not wait for signals: %s", strerror(errno));
	return fd;
}

/* Go's error texts, which scripts may look for, begin with a small letter. */
static const char *
lowered(const char *words)
{
	char *text = ctl_printf("%s", words);

	*text = (char) tolower((unsigned char) *text);
	return text;
}

/* Runs in the child.  Returns only on failure, with errno set. */
static void
program_exec(char *const *argv, const int *stdio, int death_signal, pid_t parent)
{
	int input = stdio != NULL ? stdio[0] : open("/dev/null", O_RDONLY);
	sigset_t none;

	if (input < 0 || dup2(input, STDIN_FILENO) < 0)
		return;
	if (input != STDIN_FILENO)
		close(input);
	if (stdio != NULL && (dup2(stdio[1], STDOUT_FILENO) < 0 || dup2(stdio[2], STDERR_FILENO) < 0))
		return;
	/* rusdctl ignores SIGPIPE.  Without this line, the program that it starts would do so too. */
	(void) signal(SIGPIPE, SIG_DFL);
	if (death_signal != 0)
	{
		(void) signal(death_signal, SIG_DFL);
		if (prctl(PR_SET_PDEATHSIG, death_signal, 0, 0, 0) != 0 || getppid() != parent)
			return;
	}
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
	execvp(argv[0], argv);
}

/* Returns 0 or an errno.  posix_spawn() cannot set a parent-death signal. */
static int
program_spawn(Program *program, char *const *argv, const int *stdio, int death_signal)
{
	pid_t parent = getpid();
	int ends[2], rc = 0;

	if (pipe2(ends, O_CLOEXEC) != 0)
		return errno;
	program->pid = fork_process(OUTLIVES_PARENT);
	if (program->pid == 0)
	{
		program_exec(argv, stdio, death_signal, parent);
		rc = errno;
		(void) !write(ends[1], &rc, sizeof(rc));
		_exit(EXIT_ERROR);
	}
	if (program->pid < 0)
		rc = errno;
	close(ends[1]);
	if (program->pid > 0 && read(ends[0], &rc, sizeof(rc)) > 0)
		(void) waitpid(program->pid, NULL, 0);
	close(ends[0]);
	return rc;
}

bool
program_start(Program *program, char *const *argv, const int *stdio, int death_signal,
			  const char **error)
{
	sigset_t child;
	int rc;

	forbidden_calls_hide();
	sigemptyset(&child);
	sigaddset(&child, SIGCHLD);
	/* The parent may have made us ignore SIGCHLD.  Then children would leave no exit status. */
	(void) signal(SIGCHLD, SIG_DFL);
	sigprocmask(SIG_BLOCK, &child, NULL);
	program->fd = signalfd(-1, &child, SFD_CLOEXEC | SFD_NONBLOCK);
	if (program->fd < 0)
		ctl_fail(EXIT_ERROR, "could not wait for %s: %s", argv[0], strerror(errno));
	rc = program_spawn(program, argv, stdio, death_signal);
	if (rc != 0)
	{
		close(program->fd);
		*error = rc == ENOENT && strchr(argv[0], '/') == NULL
					 ? ctl_printf("exec: \"%s\": executable file not found in $PATH", argv[0])
					 : ctl_printf("fork/exec %s: %s", argv[0], lowered(strerror(rc)));
		return false;
	}
	return true;
}

bool
program_has_ended(const Program *program)
{
	struct signalfd_siginfo signal;
	siginfo_t ended = {0};

	/* Take the signal first: if the program ends after this call, there is another one. */
	(void) !read(program->fd, &signal, sizeof(signal));
	return waitid(P_PID, (id_t) program->pid, &ended, WEXITED | WNOHANG | WNOWAIT) != 0 ||
		   ended.si_pid != 0;
}

int
program_end(Program *program, const char **error)
{
	int status = 0;

	while (waitpid(program->pid, &status, 0) < 0 && errno == EINTR)
		;
	close(program->fd);
	if (WIFSIGNALED(status))
	{
		*error = ctl_printf("signal: %s%s", lowered(strsignal(WTERMSIG(status))),
							WCOREDUMP(status) ? " (core dumped)" : "");
		return -1;
	}
	if (WEXITSTATUS(status) != 0)
		*error = ctl_printf("exit status %d", WEXITSTATUS(status));
	return WEXITSTATUS(status);
}
