#!/bin/sh
# A member that stops stays in its cluster, and keeps its data.
