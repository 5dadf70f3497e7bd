# contrib/rpm/build stages the files and defines the version and licence.  It runs on Debian, which lacks Red Hat's systemd macros.

# The programs are packaged unchanged.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
# A reproducible package.
%global _buildhost reproducible
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1
%global build_mtime_policy clamp_to_source_date_epoch
%global _binary_payload w6.gzdio
# SHA-256: systems in FIPS mode refuse MD5.
%global _binary_filedigest_algorithm 8

Name: rusd
Version: %{rusd_version}
Release: 1
Summary: Distributed key-value server with the etcd v3 API
License: %{rusd_license}
AutoReqProv: no
# util-linux has the kill of ExecReload.
Requires: systemd util-linux
Requires(post): systemd
Requires(preun): systemd
Requires(postun): coreutils sed systemd
Suggests: rclone

%description
rusd serves etcd clients, as a single node or as a replicated cluster. This
package contains the statically linked server, rusdctl, rusd_waldump and
rusd_witness, their systemd units, and the manual.

%install
mkdir -p %{buildroot}
cp -a %{staged}/. %{buildroot}

# As is usual on RHEL, installation neither enables nor starts a unit.
%post
systemd-sysusers rusd.conf rusd-witness.conf || exit
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || :
fi

%preun
if [ "$1" = 0 ]; then
	systemctl --no-reload disable rusd.service rusd-witness.service || :
	if [ -d /run/systemd/system ]; then
		systemctl stop rusd.service rusd-witness.service || :
	fi
fi

# A member is ready only with a quorum, so an upgrade limits its wait.  systemd continues to start the unit.
%postun
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || :
	if [ "$1" != 0 ]; then
		timeout 60 systemctl try-restart rusd-witness.service || :
		! /usr/libexec/rusd/check-unit ||
			timeout 60 systemctl try-restart rusd.service ||
			echo "rusd.service is not ready yet: see systemctl status rusd" >&2
	fi
fi

# The units create the data directories.  The package does not own them, so removing it keeps them.
%files
%defattr(-,root,root,-)
%config(noreplace) /etc/default/rusd
/usr/bin/*
/usr/lib/systemd/system/*
/usr/lib/sysusers.d/*
/usr/libexec/rusd
/usr/share/bash-completion
/usr/share/fish
/usr/share/zsh
/usr/share/rusd
%doc /usr/share/doc/rusd
%doc /usr/share/man/man1/*
%license /usr/share/licenses/rusd
