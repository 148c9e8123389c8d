#!/bin/sh
# await.sh CHECKSUM: waits until declare.sh has applied these users and streams, and fails if they
# were refused. It runs in a Job, so that Helm and Argo CD learn the outcome.
# shellcheck source=docker/chart/files/pod.sh
. "${0%/*}/pod.sh"
trap 'exit 1' TERM
until known=$(api "$memory") && [ "$(echo "$known" | field data declared)" = "$1" ]; do sleep 2; done
! echo "$known" | grep '^    "problem": "[^"]'
