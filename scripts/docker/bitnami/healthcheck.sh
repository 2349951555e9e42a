#!/bin/sh
# The member's certificate names its first advertised URL.
urls="${ETCD_ADVERTISE_CLIENT_URLS:-http://127.0.0.1:2379}"
exec "${0%/*}/client.sh" "${urls%%,*}" endpoint health
