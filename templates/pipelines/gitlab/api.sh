# shellcheck shell=bash
# Calls GitLab's API: api METHOD PATH [CURL_ARGUMENT…]. Source this file.
#
# Uses ONEBATON_GITLAB_TOKEN if it is set, else the job's token, which has fewer permissions.
# Neither is in an argument, where every process of the machine could read it.
api() {
  local method=$1 path=$2 header retry=(--retry 3)
  shift 2
  if [ -n "${ONEBATON_GITLAB_TOKEN:-}" ]; then
    header="PRIVATE-TOKEN: $ONEBATON_GITLAB_TOKEN"
  else
    header="JOB-TOKEN: $CI_JOB_TOKEN"
  fi
  # A retry could post a comment twice.
  if [ "$method" = POST ]; then
    retry=()
  fi
  curl --silent --show-error --fail-with-body --location --max-time 60 "${retry[@]}" \
    --config <(printf 'header = "%s"\n' "$header") \
    --request "$method" "$@" "$CI_API_V4_URL/$path"
}
