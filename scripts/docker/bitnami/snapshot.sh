#!/bin/sh
echo 'quorate: disasterRecovery is not supported: use the continuous backup, or schedule `etcdctl snapshot save`' >&2
exit 1
