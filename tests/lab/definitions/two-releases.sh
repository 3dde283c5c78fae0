#!/bin/bash
# Fills the layer $2 over Debian 12's image $1 with what a machine has after an upgrade to Debian 13, as far as PostgreSQL
# goes: both versions with PostGIS. /usr/src/regress gets the regression tests from the source package of version 15.
# $3 has apt's sources for Debian 13. It runs in a mount namespace of its own.
set -euo pipefail

mkdir -p "$2" "$2.work" "$2.root"
mount -t overlay overlay -o "lowerdir=$1,upperdir=$2,workdir=$2.work" "$2.root"
mount --rbind /dev "$2.root/dev"
mount -t proc proc "$2.root/proc"
for file in /etc/resolv.conf /etc/hosts; do
    mount --bind $file "$2.root$file"
done
chroot "$2.root" env -u TMPDIR DEBIAN_FRONTEND=noninteractive NEXT="$3" bash -euo pipefail <<'END'
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d
sed -n 's/^deb /deb-src /p' /etc/apt/sources.list >/etc/apt/sources.list.d/sources.list
install="apt-get install --yes --no-install-recommends -o Dpkg::Options::=--force-confold"
apt-get update
$install postgresql-15-postgis-3 bzip2 </dev/null
cd /usr/src && apt-get source --download-only postgresql-15
tar -xf postgresql-15_*.orig.tar.* --wildcards --strip-components=3 '*/src/test/regress' && rm postgresql-15_*
echo "$NEXT" >/etc/apt/sources.list.d/next.list
apt-get update
$install postgresql-17 postgresql-17-postgis-3 </dev/null
apt-get clean && rm -r /usr/sbin/policy-rc.d /var/lib/apt/lists/*
test -e /usr/lib/postgresql/15/lib/postgis-3.so
END
umount --lazy "$2.root"
rm -r "$2.work" && rmdir "$2.root"
