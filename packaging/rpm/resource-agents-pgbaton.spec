# With --with prebuilt, target/release/pgbaton of the sources is packed as it is.
%bcond_with prebuilt
# The binary is stripped already.
%global debug_package %{nil}
%global __strip /bin/true
%global _build_id_links none

Name:           resource-agents-pgbaton
Version:        0.6.0
Release:        1%{?dist}
Summary:        Pacemaker resource agent for PostgreSQL streaming replication
# The binary has its libraries linked in; THIRD-PARTY names them.
License:        PostgreSQL AND MIT AND Apache-2.0 AND Unicode-3.0
Source0:        pgbaton-%{version}.tar.gz
%if %{without prebuilt}
BuildRequires:  cargo >= 1.100
BuildRequires:  make
%endif
Requires:       (pacemaker >= 2.1.0 or pacemaker-remote >= 2.1.0)
Requires:       logrotate
Requires:       openssl

%description
The agent ocf:pgbaton:postgresql compares the WAL positions of the nodes
before every promotion, and turns a failed primary back into a standby.
Quorum, fencing and the virtual IP stay with Pacemaker and Corosync.

The command pgbaton shows the cluster, checks its setup and switches over.

%prep
%setup -q -n pgbaton-%{version}

%build
%if %{without prebuilt}
make build
%endif

%install
make install-packaged DESTDIR=%{buildroot} PREFIX=%{_prefix} ZSH_DIR=%{_datadir}/zsh/site-functions

%preun
if [ "$1" = 0 ] && [ -x %{_prefix}/libexec/pgbaton/check-removal ]; then
    %{_prefix}/libexec/pgbaton/check-removal || exit
fi
# What the macro systemd_preun does, which the rpm of other distributions lacks.
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
    for unit in /etc/systemd/system/*.wants/pgbaton-*; do
        [ ! -L "$unit" ] || systemctl --no-reload disable --now "${unit##*/}" || :
    done
fi

%postun
[ ! -d /run/systemd/system ] || systemctl daemon-reload || :

%files
%license LICENSE
%doc %{_datadir}/doc/%{name}
%doc %{_mandir}/man[78]/*
%config(noreplace) %{_sysconfdir}/logrotate.d/%{name}
%dir %{_sysconfdir}/sos
%dir %{_sysconfdir}/sos/extras.d
%config(noreplace) %{_sysconfdir}/sos/extras.d/pgbaton
%dir %{_sysconfdir}/needrestart
%dir %{_sysconfdir}/needrestart/conf.d
%config(noreplace) %{_sysconfdir}/needrestart/conf.d/pgbaton.conf
%dir %{_localstatedir}/log/pgbaton
%{_prefix}/sbin/pgbaton
%{_prefix}/lib/ocf/resource.d/pgbaton
%{_prefix}/lib/systemd/system/pgbaton-*
%{_prefix}/libexec/pgbaton
%{_datadir}/bash-completion/completions/pgbaton
%{_datadir}/fish/vendor_completions.d/pgbaton.fish
%{_datadir}/zsh/site-functions/_pgbaton

%changelog
* Sun Jan 10 2027 The pgbaton contributors <maintainers@pgbaton.example.org> - 0.6.0-1
- New upstream release. CHANGELOG.md says what to know before an upgrade.

* Tue Jan 05 2027 The pgbaton contributors <maintainers@pgbaton.example.org> - 0.5.0-1
- New upstream release. CHANGELOG.md says what to know before an upgrade.

* Sun Jan 03 2027 The pgbaton contributors <maintainers@pgbaton.example.org> - 0.4.0-1
- New upstream release. CHANGELOG.md says what to know before an upgrade.

* Fri Jan 01 2027 The pgbaton contributors <maintainers@pgbaton.example.org> - 0.3.0-1
- New upstream release. CHANGELOG.md says what to know before an upgrade.

* Wed Dec 30 2026 The pgbaton contributors <maintainers@pgbaton.example.org> - 0.2.0-1
- New upstream release. CHANGELOG.md says what to know before an upgrade.

* Sun Dec 27 2026 The pgbaton contributors <maintainers@pgbaton.example.org> - 0.1.0-1
- First package. CHANGELOG.md lists the changes of pgbaton itself.
