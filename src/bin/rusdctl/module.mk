RUSDCTL_OBJS :=
RUSDCTL_OBJS += src/bin/common/jsontext.o
RUSDCTL_OBJS += src/bin/rusdctl/activity.o
RUSDCTL_OBJS += src/bin/rusdctl/advise.o
RUSDCTL_OBJS += src/bin/rusdctl/user.o
RUSDCTL_OBJS += src/bin/rusdctl/batch.o
RUSDCTL_OBJS += src/bin/rusdctl/budget.o
RUSDCTL_OBJS += src/bin/rusdctl/bursts.o
RUSDCTL_OBJS += src/bin/rusdctl/calls.o
RUSDCTL_OBJS += src/bin/rusdctl/changes.o
RUSDCTL_OBJS += src/bin/rusdctl/changeslive.o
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
RUSDCTL_OBJS += src/bin/rusdctl/decompress.o
RUSDCTL_OBJS += src/bin/rusdctl/support.o
RUSDCTL_OBJS += src/bin/rusdctl/discovery.o
RUSDCTL_OBJS += src/bin/rusdctl/endpoint.o
RUSDCTL_OBJS += src/bin/rusdctl/errors.o
RUSDCTL_OBJS += src/bin/rusdctl/follow.o
RUSDCTL_OBJS += src/bin/rusdctl/followhistory.o
RUSDCTL_OBJS += src/bin/rusdctl/followsource.o
RUSDCTL_OBJS += src/bin/rusdctl/followtarget.o
RUSDCTL_OBJS += src/bin/rusdctl/global.o
RUSDCTL_OBJS += src/bin/rusdctl/heldoutput.o
RUSDCTL_OBJS += src/bin/rusdctl/history.o
RUSDCTL_OBJS += src/bin/rusdctl/rusdctl.o
RUSDCTL_OBJS += src/bin/rusdctl/output.o
RUSDCTL_OBJS += src/bin/rusdctl/kv.o
RUSDCTL_OBJS += src/bin/rusdctl/lease.o
RUSDCTL_OBJS += src/bin/rusdctl/maintenance.o
RUSDCTL_OBJS += src/bin/rusdctl/membership.o
RUSDCTL_OBJS += src/bin/rusdctl/mirror.o
RUSDCTL_OBJS += src/bin/rusdctl/recover.o
RUSDCTL_OBJS += src/bin/rusdctl/recoveradvice.o
RUSDCTL_OBJS += src/bin/rusdctl/recoverapply.o
RUSDCTL_OBJS += src/bin/rusdctl/recovercluster.o
RUSDCTL_OBJS += src/bin/rusdctl/recoverfile.o
RUSDCTL_OBJS += src/bin/rusdctl/recoverplan.o
RUSDCTL_OBJS += src/bin/rusdctl/recoverprint.o
RUSDCTL_OBJS += src/bin/rusdctl/recoverquota.o
RUSDCTL_OBJS += src/bin/rusdctl/recoversaved.o
RUSDCTL_OBJS += src/bin/rusdctl/recoversort.o
RUSDCTL_OBJS += src/bin/rusdctl/recoversource.o
RUSDCTL_OBJS += src/bin/rusdctl/recoverundo.o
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
