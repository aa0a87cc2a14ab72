# Packages the files that scripts/package-rpm has staged. The paths and the unit name are those of PGDG's patroni package.

%global debug_package %{nil}
%global _build_id_links none
%global __os_install_post %{nil}
# rpm 4.14 in RHEL 8 can read these formats.
%global _binary_payload w6.xzdio
%global _binary_filedigest_algorithm 8
%global dropin /etc/systemd/system/patroni.service.d/00-previous-package.conf

Name: patroni-swift
%{?package_epoch:Epoch: %{package_epoch}}
Version: %{package_version}
Release: 1
Summary: High availability for PostgreSQL, compatible with Patroni
Group: Applications/Databases
# scripts/test-dist compares this list with the SBOM.
License: MIT AND Apache-2.0 AND Apache-2.0 WITH Swift-exception AND BSD-2-Clause AND BSD-3-Clause AND blessing AND Zlib AND GPL-3.0-only WITH GCC-exception-3.1
Packager: %{package_maintainer}
%{?package_url:URL: %{package_url}}
Provides: patroni = 4.1.6
Conflicts: patroni
Requires: util-linux
Requires(pre): shadow-utils
Requires(post): coreutils util-linux
Recommends: etcd
Recommends: gzip tar
Recommends: iproute
Recommends: openssl
Suggests: pgbackrest

%description
An agent runs on each database node. The agents elect a leader through a
distributed configuration store, manage replication, and promote a replica if
the primary fails. This is a drop-in replacement for Patroni 4.1, with the same
configuration, REST API and commands.

%prep

%build

%install
cp -a %{stage}/. %{buildroot}
install -d %{buildroot}/etc/patroni %{buildroot}/usr/share/licenses/patroni-swift
mv %{buildroot}/usr/share/doc/patroni-swift/copyright %{buildroot}/usr/share/licenses/patroni-swift/LICENSE
install -D -m 644 %{stage}/usr/share/patroni-swift/needrestart.conf %{buildroot}/etc/needrestart/conf.d/patroni-swift.conf

%check
%{buildroot}/usr/bin/patronictl --help > /dev/null

%pre
# The account is the one that the PostgreSQL packages create.
getent group postgres > /dev/null || groupadd -r -o -g 26 postgres
getent passwd postgres > /dev/null ||
    useradd -r -o -u 26 -g postgres -M -d /var/lib/pgsql -s /bin/bash -c "PostgreSQL Server" postgres

%post
if [ ! -e /etc/patroni ]; then
    mkdir -m 750 /etc/patroni && chgrp postgres /etc/patroni
elif [ "$1" = 1 ] && ! runuser -u postgres -- test -r /etc/patroni/.; then
    echo 'WARNING: user "postgres" cannot read directory "/etc/patroni". HINT: If the agent runs as that user, give it read and execute permission.' >&2
fi
# PGDG's unit reads only patroni.yml. Other files that were next to it must not become part of the configuration.
if [ "$1" = 1 ] && [ -e /etc/patroni/patroni.yml ] && [ ! -e /var/lib/patroni/machine.json ] &&
    [ ! -e /etc/systemd/system/patroni.service ] &&
    ls /etc/patroni | grep -vx patroni.yml | grep -qE '\.ya?ml$'; then
    mkdir -p "$(dirname %{dropin})"
    cat > %{dropin} << END
# Written by the patroni-swift package. Delete this file to merge all files in /etc/patroni.
[Service]
ExecStart=
ExecStart=/usr/bin/patroni /etc/patroni/patroni.yml
END
fi
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload || :
[ "$1" -gt 1 ] || exit 0
# Stopping the agent would stop PostgreSQL. If it is killed instead, the new agent takes over the running server.
if systemctl is-active --quiet patroni; then
    agent=$(systemctl show --property=MainPID patroni)
    systemctl kill --kill-who=main --signal=KILL patroni || :
    # A unit with Restart=no needs an explicit start, which has no effect until systemd has noticed the exit.
    for _ in $(seq 100); do
        [ "$(systemctl show --property=MainPID patroni)" = "$agent" ] || break
        sleep 0.1
    done
    systemctl start --no-block patroni || echo 'WARNING: could not start the new agent. HINT: Run "systemctl start patroni".' >&2
fi
systemctl try-restart patroni-care patroni-door patroni-pooler || :
# The check repeats the running command, because a drop-in file can have changed its configuration path.
vip=$(systemctl show --property=MainPID patroni-vip | cut -d = -f 2)
if [ "${vip:-0}" != 0 ] && ! xargs -0 -a "/proc/$vip/cmdline" sh -c '"$@" --check-start' sh; then
    echo 'WARNING: patroni-vip was not restarted, because it could not start again. HINT: Fix the error above, and run "systemctl restart patroni-vip".' >&2
else
    systemctl try-restart patroni-vip || :
fi

%preun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
    systemctl stop patroni patroni-care patroni-door patroni-vip patroni-pooler patroni-etcd || :
fi

%postun
[ "$1" = 0 ] || exit 0
# The drop-in would override the ExecStart of a later patroni.service.
[ ! -e %{dropin} ] || unlink %{dropin}
rmdir "$(dirname %{dropin})" 2> /dev/null || :
[ ! -d /run/systemd/system ] || systemctl daemon-reload || :
for directory in /etc/patroni /etc/patroni-etcd /var/lib/patroni; do
    [ -z "$(ls -A $directory 2> /dev/null)" ] ||
        echo "patroni-swift: directory \"$directory\" was not deleted, because it might contain passwords, keys or data."
done

%files
# rpm would reset the mode and the owners of an existing directory, so a scriptlet creates this one.
%ghost %dir %attr(750, root, postgres) %verify(not mode user group) /etc/patroni
# needrestart is optional, so this package also owns its directories.
%dir /etc/needrestart
%dir /etc/needrestart/conf.d
%config(noreplace) /etc/needrestart/conf.d/patroni-swift.conf
/usr/bin/patroni*
/usr/lib/systemd/system/patroni*.service
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
/usr/share/patroni-swift
%doc /usr/share/man/man1/*
%doc /usr/share/doc/patroni-swift
%license /usr/share/licenses/patroni-swift

%changelog
* %{package_date} %{package_maintainer} - %{?package_epoch:%{package_epoch}:}%{version}-1
- See CHANGELOG.md in the documentation directory.
