#!/bin/sh
exec /usr/local/bin/etcd "$@"
