RUSDCTL_OBJS :=
RUSDCTL_OBJS += src/bin/common/jsontext.o
RUSDCTL_OBJS += src/bin/rusdctl/activity.o
RUSDCTL_OBJS += src/bin/rusdctl/advise.o
RUSDCTL_OBJS += src/bin/rusdctl/user.o
RUSDCTL_OBJS += src/bin/rusdctl/batch.o
RUSDCTL_OBJS += src/bin/rusdctl/budget.o
RUSDCTL_OBJS += src/bin/rusdctl/history/bursts.o
RUSDCTL_OBJS += src/bin/rusdctl/calls.o
RUSDCTL_OBJS += src/bin/rusdctl/history/changes.o
RUSDCTL_OBJS += src/bin/rusdctl/history/live.o
RUSDCTL_OBJS += src/bin/rusdctl/check.o
RUSDCTL_OBJS += src/bin/rusdctl/options.o
RUSDCTL_OBJS += src/bin/rusdctl/lock.o
RUSDCTL_OBJS += src/bin/rusdctl/locks.o
RUSDCTL_OBJS += src/bin/rusdctl/ls.o
RUSDCTL_OBJS += src/bin/rusdctl/client.o
RUSDCTL_OBJS += src/bin/rusdctl/connect.o
RUSDCTL_OBJS += src/bin/rusdctl/proxy.o
RUSDCTL_OBJS += src/bin/rusdctl/offline.o
RUSDCTL_OBJS += src/bin/rusdctl/selection.o
RUSDCTL_OBJS += src/bin/rusdctl/snapshot.o
RUSDCTL_OBJS += src/bin/rusdctl/snapshotlist.o
RUSDCTL_OBJS += src/bin/rusdctl/snapshotsave.o
RUSDCTL_OBJS += src/bin/rusdctl/snapshotstream.o
RUSDCTL_OBJS += src/bin/rusdctl/decoder.o
RUSDCTL_OBJS += src/bin/rusdctl/decompress.o
RUSDCTL_OBJS += src/bin/rusdctl/supervise.o
RUSDCTL_OBJS += src/bin/rusdctl/support.o
RUSDCTL_OBJS += src/bin/rusdctl/discovery.o
RUSDCTL_OBJS += src/bin/rusdctl/endpoint.o
RUSDCTL_OBJS += src/bin/rusdctl/errors.o
RUSDCTL_OBJS += src/bin/rusdctl/follow/follow.o
RUSDCTL_OBJS += src/bin/rusdctl/follow/history.o
RUSDCTL_OBJS += src/bin/rusdctl/follow/source.o
RUSDCTL_OBJS += src/bin/rusdctl/follow/target.o
RUSDCTL_OBJS += src/bin/rusdctl/global.o
RUSDCTL_OBJS += src/bin/rusdctl/heldoutput.o
RUSDCTL_OBJS += src/bin/rusdctl/history/history.o
RUSDCTL_OBJS += src/bin/rusdctl/rusdctl.o
RUSDCTL_OBJS += src/bin/rusdctl/output.o
RUSDCTL_OBJS += src/bin/rusdctl/words.o
RUSDCTL_OBJS += src/bin/rusdctl/kv.o
RUSDCTL_OBJS += src/bin/rusdctl/lease.o
RUSDCTL_OBJS += src/bin/rusdctl/maintenance.o
RUSDCTL_OBJS += src/bin/rusdctl/membership.o
RUSDCTL_OBJS += src/bin/rusdctl/mirror.o
RUSDCTL_OBJS += src/bin/rusdctl/recover/recover.o
RUSDCTL_OBJS += src/bin/rusdctl/recover/advice.o
RUSDCTL_OBJS += src/bin/rusdctl/recover/apply.o
RUSDCTL_OBJS += src/bin/rusdctl/recover/cluster.o
RUSDCTL_OBJS += src/bin/rusdctl/recover/file.o
RUSDCTL_OBJS += src/bin/rusdctl/recover/plan.o
RUSDCTL_OBJS += src/bin/rusdctl/recover/print.o
RUSDCTL_OBJS += src/bin/rusdctl/recover/quota.o
RUSDCTL_OBJS += src/bin/rusdctl/recover/saved.o
RUSDCTL_OBJS += src/bin/rusdctl/recover/sort.o
RUSDCTL_OBJS += src/bin/rusdctl/recover/source.o
RUSDCTL_OBJS += src/bin/rusdctl/recover/undo.o
RUSDCTL_OBJS += src/bin/rusdctl/choose.o
RUSDCTL_OBJS += src/bin/rusdctl/rehearse.o
RUSDCTL_OBJS += src/bin/rusdctl/remotearchive.o
RUSDCTL_OBJS += src/bin/rusdctl/report.o
RUSDCTL_OBJS += src/bin/rusdctl/timeoption.o
RUSDCTL_OBJS += src/bin/rusdctl/usage.o
RUSDCTL_OBJS += src/bin/rusdctl/verify.o
RUSDCTL_OBJS += src/bin/rusdctl/watch.o
RUSDCTL_OBJS := $(addprefix $(BUILD)/fe/,$(RUSDCTL_OBJS))

# The scripts for shells as strings of C: bash_script, zsh_script, fish_script.
COMPLETIONS := $(wildcard src/bin/rusdctl/completion/rusdctl.*)
COMPLETIONS_H := $(BUILD)/gen/completion_scripts.h
$(COMPLETIONS_H): $(COMPLETIONS)
	@mkdir -p $(@D)
	@for script in $^; do \
		echo "static const char $${script##*.}_script[] ="; sed 's/[\\"]/\\&/g; s/.*/"&\\n"/' $$script; echo ';'; \
	done > $@
$(BUILD)/fe/src/bin/rusdctl/options.o: $(COMPLETIONS_H)

$(BUILD)/rusdctl: $(RUSDCTL_OBJS) $(BUILD)/librusd.a $(LINKING)
	$(call link_program,-Xlinker --as-needed $(SERVER_LIBS))

PROGRAMS += $(BUILD)/rusdctl
