# cluster/package defines package_version, and trees: the folder with the finished files of the Debian packages.

%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none

Name: hsmcluster
Version: %{package_version}
Release: 1
Summary: High availability for PKCS#11 hardware security modules
License: Apache-2.0
Requires: hsmcluster-provider = %{version}-%{release}
Requires: libzip.so.5()(64bit), findutils, systemd
Requires(post): systemd

%description
HSMCluster keeps verified replicas of each key on several HSMs, and fails over
between them. This package contains the node and the command-line tools.

%package provider
Summary: PKCS#11 module for applications that use an HSMCluster
Requires: coreutils, grep, sed, util-linux

%description provider
The PKCS#11 module for application servers, and the installer of their bundles.

%install
cp -a %{trees}/hsmcluster/. %{trees}/hsmcluster-provider/. %{buildroot}
cd %{buildroot}
mv usr/lib/*-linux-gnu usr/lib64
mv lib/systemd usr/lib
mv usr/share/zsh/vendor-completions usr/share/zsh/site-functions
rm -r DEBIAN lib usr/share/lintian usr/share/doc/*/changelog*
# rpm finds the dependencies of executable files only.
chmod 755 usr/lib64/pkcs11/*.so

%post
systemd-sysusers hsmcluster.conf
if [ "$1" = 1 ]; then systemctl --quiet --no-reload enable hsmcluster-backup.timer || :; fi
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || :
    if [ "$1" = 1 ]; then systemctl start hsmcluster-backup.timer; else systemctl try-restart hsmclusterd; fi || :
fi

%preun
if [ "$1" = 0 ]; then systemctl --quiet disable --now hsmclusterd.service hsmcluster-backup.timer || :; fi

%postun
if [ -d /run/systemd/system ]; then systemctl daemon-reload || :; fi

%files
%dir %attr(700, root, root) /etc/hsmcluster/credentials
/usr/bin/hsmcluster
/usr/bin/hsmcluster-bench
/usr/bin/hsmclusterd
/usr/bin/hsmtokend
/usr/lib/systemd/system/*
/usr/lib/sysusers.d/*
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
/usr/share/doc/hsmcluster
/usr/share/man/man1/*
/usr/share/man/man8/*

%files provider
%dir /etc/hsmcluster
%config(noreplace) /etc/hsmcluster/provider.conf
/usr/bin/hsmcluster-provider
/usr/lib64/libhsmcluster-pkcs11.so
/usr/lib64/pkcs11/*
/usr/libexec/hsmcluster
/usr/share/doc/hsmcluster-provider
/usr/share/p11-kit/modules/*
