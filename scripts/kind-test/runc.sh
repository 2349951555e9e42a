#!/usr/bin/env bash
# runc for machines where root lacks CAP_SYS_RESOURCE. Docker's --privileged requests every capability, and runc fails if one
# cannot be granted, so the tests' containers do without this one.
previous=''
for argument in "$@"; do
  case "$previous" in
    --bundle) sed -i 's/"CAP_SYS_RESOURCE",//g' "$argument/config.json" ;;
    --process) sed -i 's/"CAP_SYS_RESOURCE",//g' "$argument" ;;
  esac
  previous="$argument"
done
exec runc "$@"
