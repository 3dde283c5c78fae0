#!/bin/bash
# What else people run beside the database, all with Pacemaker's defaults: three resources and a group that have nothing
# to do with it, and a group of two that follows the primary.
set -euo pipefail

dummies() {
    for id; do echo "<primitive id='$id' class='ocf' provider='pacemaker' type='Dummy'/>"; done
}

cibadmin --modify --xml-pipe <<XML
<configuration>
  <resources>
    $(dummies other1 other2 other3)
    <group id="mail">$(dummies mail-spool mail-daemon)</group>
    <group id="shop">$(dummies shop-files shop-server)</group>
  </resources>
  <constraints>
    <rsc_colocation id="shop-with-primary" rsc="shop" with-rsc="pgsql-clone" with-rsc-role="Promoted" score="INFINITY"/>
    <rsc_order id="shop-after-promotion" first="pgsql-clone" first-action="promote" then="shop" then-action="start"
               symmetrical="false"/>
  </constraints>
</configuration>
XML
