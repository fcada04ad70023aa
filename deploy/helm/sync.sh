#!/usr/bin/env bash
# Copies the alerts and dashboards into the chart, because Helm reads no file outside it. A test fails while the copies differ.
# Templates cannot read values.yaml and the schema either. They need them to tell which values the user has set, and which are unknown.
set -euo pipefail
cd "$(dirname "$0")"
rm -rf vivace/files/dashboards
mkdir -p vivace/files/dashboards
cp ../prometheus/alerts.yaml vivace/files/
cp ../grafana/dashboards/*.json vivace/files/dashboards/
{ echo "# Generated from values.yaml by deploy/helm/sync.sh."; grep -Ev '^ *(#|$)' vivace/values.yaml; } >vivace/files/defaults.yaml
{ sed 's/^ *//' vivace/values.schema.json | tr -d '\n'; echo; } >vivace/files/schema.json
