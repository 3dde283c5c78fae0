#!/bin/bash
# Fills the layer $2 over the image $1 with both versions of PostgreSQL that a machine has after an upgrade from Debian 12
# to 13. $3 has apt's sources for the release that the image is not. It runs in a mount namespace of its own.
# If $4 is "all", both get PostGIS, and /usr/src/regress the regression tests of version 15; that needs Debian 12's image.
set -euo pipefail

# This namespace has copies of the running labs' mounts, and a power cut there waits until its disk is released.
findmnt --list --noheadings --output TARGET | sed -En '\#^/run/pgbaton-lab-[^/]*$|/target/lab/data[^/]*/[^/]*$#p' |
    while read -r mount; do umount --lazy "$mount" || [ ! -e "$mount" ]; done

mkdir -p "$2" "$2.work" "$2.root"
mount -t overlay overlay -o "lowerdir=$1,upperdir=$2,workdir=$2.work" "$2.root"
mount --rbind /dev "$2.root/dev"
mount -t proc proc "$2.root/proc"
for file in /etc/resolv.conf /etc/hosts; do
    mount --bind $file "$2.root$file"
done
chroot "$2.root" env -u TMPDIR DEBIAN_FRONTEND=noninteractive OTHER="$3" CONTENTS="$4" bash -euo pipefail <<'END'
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d
install="apt-get install --yes --no-install-recommends -o Dpkg::Options::=--force-confold"
if [ "$CONTENTS" = all ]; then
    sed -n 's/^deb /deb-src /p' /etc/apt/sources.list >/etc/apt/sources.list.d/sources.list
    apt-get update
    $install postgresql-15-postgis-3 bzip2 </dev/null
    cd /usr/src && apt-get source --download-only postgresql-15
    tar -xf postgresql-15_*.orig.tar.* --wildcards --strip-components=3 '*/src/test/regress' && rm postgresql-15_*
fi
echo "$OTHER" >/etc/apt/sources.list.d/other.list
apt-get update
if [ "$CONTENTS" = all ]; then
    $install postgresql-17 postgresql-17-postgis-3 </dev/null
    test -e /usr/lib/postgresql/15/lib/postgis-3.so
else
    $install postgresql-15 postgresql-17 </dev/null
fi
apt-get clean && rm -r /usr/sbin/policy-rc.d /var/lib/apt/lists/*
END
umount --lazy "$2.root"
rm -r "$2.work" && rmdir "$2.root"
