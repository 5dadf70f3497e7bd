/*
 * crash.c
 *	  Logs a backtrace when a process crashes.
 *
 * The handler neither allocates memory nor opens files, so it works with a corrupt heap and in the
 * sandbox.  backtrace_symbols() knows only exported functions, and none in a static program, so
 * names come from the program's symbol table.  Offsets are those that addr2line expects.
 *
 * src/backend/base/utils/crash.c
 */
#include "rusd.h"

#include <execinfo.h>
#include <fcntl.h>
#include <link.h>
#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/utils/crash.h"
#include "base/utils/log.h"

#define FRAMES_MAX 48
#define HANDLER_FRAMES 2 /* the handler and the signal trampoline */
#define HANDLER_STACK_BYTES (64 * 1024)

typedef struct StackFrame
{
	uintptr_t address;
	uintptr_t offset;
	const char *object; /* "" for the program itself */
} StackFrame;

/* The program's file, or NULL.  The mapping uses no memory until a crash. */
static const char *program;
static size_t program_bytes;
static const char *program_name;

static void
map_program(void)
{
	int file = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
	void *mapping;

	if (file < 0)
		return;
	program_bytes = (size_t) lseek(file, 0, SEEK_END);
	mapping = mmap(NULL, program_bytes, PROT_READ, MAP_PRIVATE, file, 0);
	program = mapping == MAP_FAILED ? NULL : mapping;
	close(file);
}

static const char *
function_at(uintptr_t offset)
{
	const Elf64_Ehdr *header = (const Elf64_Ehdr *) program;
	const Elf64_Shdr *sections;

	if (program == NULL || header->e_shoff + header->e_shnum * sizeof(Elf64_Shdr) > program_bytes)
		return "?";
	sections = (const Elf64_Shdr *) (program + header->e_shoff);
	for (const Elf64_Shdr *table = sections; table < sections + header->e_shnum; table++)
	{
		const Elf64_Sym *symbols;

		if (table->sh_type != SHT_SYMTAB)
			continue;
		symbols = (const Elf64_Sym *) (program + table->sh_offset);
		for (size_t i = 0; i < table->sh_size / sizeof(Elf64_Sym); i++)
			if (ELF64_ST_TYPE(symbols[i].st_info) == STT_FUNC &&
				offset - symbols[i].st_value < symbols[i].st_size)
				return program + sections[table->sh_link].sh_offset + symbols[i].st_name;
	}
	return "?";
}

static int
locate_frame(struct dl_phdr_info *object, size_t size, void *arg)
{
	StackFrame *frame = arg;
	uintptr_t offset = frame->address - object->dlpi_addr;

	(void) size;
	for (int i = 0; i < object->dlpi_phnum; i++)
	{
		const Elf64_Phdr *segment = &object->dlpi_phdr[i];

		if (segment->p_type == PT_LOAD && offset - segment->p_vaddr < segment->p_memsz)
		{
			frame->offset = offset;
			frame->object = basename(object->dlpi_name);
			return 1;
		}
	}
	return 0;
}

static void
crash_handler(int number)
{
	void *addresses[FRAMES_MAX];
	int count = backtrace(addresses, FRAMES_MAX);
	char trace[LOG_LINE_SIZE * 3 / 4] = "";
	size_t used = 0;

	for (int i = HANDLER_FRAMES; i < count && used < sizeof(trace); i++)
	{
		/* A return address points past the call, possibly into the next function. */
		StackFrame frame = {(uintptr_t) addresses[i] - (i > HANDLER_FRAMES), 0, "?"};
		bool own = dl_iterate_phdr(locate_frame, &frame) == 1 && *frame.object == '\0';

		used += (size_t) snprintf(trace + used, sizeof(trace) - used, "%s%s (%s+0x%" PRIxPTR ")",
								  used == 0 ? "" : ", ", own ? function_at(frame.offset) : "?",
								  own ? program_name : frame.object, frame.offset);
	}
	/* This level passes every --log-level and the rate limit. */
	log_at(LOG_FATAL, "process crashed", LOG_INTEGER("signal", number),
		   LOG_TEXT("stacktrace", trace));
	/* Delivered with the default action once the handler returns. */
	(void) raise(number);
}

void
crash_handlers_install(const char *name)
{
	static const int fatal[] = {SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGTRAP, SIGABRT};
	static char handler_stack[HANDLER_STACK_BYTES];
	struct sigaction action = {.sa_handler = crash_handler, .sa_flags = SA_ONSTACK | SA_RESETHAND};
	struct sigaction previous;
	stack_t stack;
	void *address;

	program_name = name;
	if (program == NULL)
		map_program();
	/* The first call loads and initializes the unwinder. */
	(void) backtrace(&address, 1);
	/* A separate stack allows reporting a stack overflow.  A sanitizer keeps its stack and handlers. */
	if (sigaltstack(NULL, &stack) == 0 && (stack.ss_flags & SS_DISABLE) != 0)
		(void) sigaltstack(&(stack_t){.ss_sp = handler_stack, .ss_size = sizeof(handler_stack)},
						   NULL);
	for (size_t i = 0; i < lengthof(fatal); i++)
		if (sigaction(fatal[i], NULL, &previous) == 0 && previous.sa_handler == SIG_DFL)
			(void) sigaction(fatal[i], &action, NULL);
}
