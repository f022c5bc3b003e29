# git archive --prefix=kvd-0.8.0/ -o kvd-0.8.0.tar.gz HEAD && rpmbuild -ta kvd-0.8.0.tar.gz
Name:           kvd
Version:        0.8.0
Release:        1%{?dist}
Summary:        Replicated key-value server
License:        PostgreSQL
Source0:        %{name}-%{version}.tar.gz
BuildRequires:  gcc >= 16
BuildRequires:  make
BuildRequires:  perl-Test-Harness
BuildRequires:  perl(constant) perl(lib) perl(Cwd) perl(Digest::SHA) perl(Errno) perl(Exporter) perl(File::Basename)
BuildRequires:  perl(File::Path) perl(FindBin) perl(IO::Socket::INET) perl(List::Util) perl(MIME::Base64) perl(POSIX)
BuildRequires:  perl(Socket) perl(Test::More) perl(Time::HiRes)
BuildRequires:  pkgconfig(libedit)
BuildRequires:  pkgconfig(liblz4)
BuildRequires:  pkgconfig(libzstd)
BuildRequires:  pkgconfig(lua-5.1)
BuildRequires:  pkgconfig(openssl)
BuildRequires:  systemd-rpm-macros
Requires:       kvd-client%{?_isa} = %{version}-%{release}
%{?systemd_requires}
Requires(pre):  shadow-utils
# The unit reloads with kill.
Requires:       util-linux

%description
kvd is an ordered key-value store. It runs on one node, or on three or five that
Raft keeps identical. A write is acknowledged once a majority of the nodes has it
on disk. Clients speak its own protocol, HTTP, or that of Redis or etcd.

%package client
Summary:        Command line client of the kvd key-value server

%description client
kvctl reads and writes keys, loads and dumps files, and looks after servers and
clusters. kvbench measures how fast a server is.

%package -n libkv
Summary:        Client library of the kvd key-value server

%description -n libkv
libkv connects programs to kvd, a replicated key-value server. It finds the
leader of a cluster by itself, and does each write once.

%package -n libkv-devel
Summary:        Development files of the client library of kvd
Requires:       libkv%{?_isa} = %{version}-%{release}
Requires:       pkgconfig(openssl)

%description -n libkv-devel
The header, the static library and what pkg-config needs to build programs with
libkv.

%prep
%autosetup

%build
%make_build LTO=1 WERROR= CFLAGS="%{?build_cflags}" LDFLAGS="%{?build_ldflags}"

%install
install -d %{buildroot}%{_sysconfdir}/kvd
%make_install LTO=1 WERROR= CFLAGS="%{?build_cflags}" LDFLAGS="%{?build_ldflags}" PREFIX=%{_prefix} LIBDIR=%{_libdir} UNITDIR=%{_unitdir}
rm %{buildroot}%{_docdir}/kvd/LICENSE

%check
prove t/001_start.t t/005_examples.t

%pre
# As contrib/systemd/kvd.sysusers says. A macro cannot read that file: it is still in the archive when macros expand.
getent group kvd >/dev/null || groupadd -r kvd
getent passwd kvd >/dev/null || useradd -r -g kvd -d /var/lib/kvd -s /sbin/nologin -c "kvd server" kvd
# The new version is started at once, perhaps unattended. It must not end the way back by itself.
if [ "$1" -gt 1 ] && [ -e /var/lib/kvd/kvd.control ]; then
    runuser -u kvd -- touch /var/lib/kvd/kvd.hold
fi

%post
%{?systemd_post:%systemd_post kvd.service kvd-export.service kvd-gateway.service}

%preun
%{?systemd_preun:%systemd_preun kvd.service kvd-export.service kvd-gateway.service}

%postun
# The gateway is not restarted, because its programs would notice that.
%{?systemd_postun_with_restart:%systemd_postun_with_restart kvd.service kvd-export.service}

%files
%license LICENSE
%doc %{_docdir}/kvd
%{_bindir}/kv_sstdump
%{_bindir}/kv_waldump
%{_bindir}/kvd
%{_bindir}/kvd-redis-server
%dir %{_sysconfdir}/kvd
%{_unitdir}/kvd-export.service
%{_unitdir}/kvd-gateway.service
%{_unitdir}/kvd.service
%{_sysusersdir}/kvd.conf
%{_mandir}/man1/kv_*.1*
%{_mandir}/man1/kvd-redis-server.1*
%{_mandir}/man5/kvd.conf.5*
%{_mandir}/man8/kvd.8*

%files client
%license LICENSE
%{_bindir}/kvbench
%{_bindir}/kvctl
%{_datadir}/bash-completion/completions/kvctl
%{_datadir}/zsh/site-functions/_kvctl
%{_mandir}/man1/kvbench.1*
%{_mandir}/man1/kvctl.1*

%files -n libkv
%license LICENSE
%{_libdir}/libkv.so.0

%files -n libkv-devel
%{_includedir}/kv.h
%{_includedir}/kv_collections.h
%{_libdir}/libkv.a
%{_libdir}/libkv.so
%{_libdir}/pkgconfig/libkv.pc
%{_mandir}/man3/libkv.3*

%changelog
* Wed Jan 06 2027 kvd developers <kvd@packages.invalid> - 0.8.0-1
- New version

* Mon Jan 04 2027 kvd developers <kvd@packages.invalid> - 0.7.0-1
- New version

* Sat Jan 02 2027 kvd developers <kvd@packages.invalid> - 0.6.0-1
- New version

* Fri Jan 01 2027 kvd developers <kvd@packages.invalid> - 0.5.0-1
- New version

* Thu Dec 31 2026 kvd developers <kvd@packages.invalid> - 0.4.0-1
- New version

* Mon Dec 28 2026 kvd developers <kvd@packages.invalid> - 0.3.0-1
- New version

* Sat Dec 26 2026 kvd developers <kvd@packages.invalid> - 0.2.0-1
- New version

* Tue Dec 22 2026 kvd developers <kvd@packages.invalid> - 0.1.0-1
- First package
