#!/usr/bin/env bash
# Opens a merge request that changes one file, or updates the existing one:
# propose.sh BRANCH TITLE TEXT FILE
#
# TEXT is a file with the description, FILE is the changed file.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=api.sh
. "$(dirname "$0")/api.sh"

branch=$1 title=$2 text=$3 file=$4
if [ -z "${ONEBATON_GITLAB_TOKEN:-}" ]; then
  echo "cannot open a merge request: ONEBATON_GITLAB_TOKEN is not set" >&2
  exit 69
fi
project=projects/$CI_PROJECT_ID
# request FILTER METHOD PATH: sends standard input, and prints one field of the response.
request() {
  local response
  response=$(api "$2" "$project/$3" --header 'Content-Type: application/json' --data-binary @-) ||
    { printf '%s\n' "$response" >&2; return 1; }
  jq --raw-output "$1" <<< "$response"
}

# A fork may have a branch of this name, too.
number=$(api GET "$project/merge_requests?state=opened&source_branch=$branch" |
  jq --raw-output --arg own "$CI_PROJECT_ID" \
    '[.[] | select((.source_project_id | tostring) == $own)][0].iid // empty')
proposed_blob=''
if [ -n "$number" ]; then
  path=$(jq --null-input --raw-output --arg file "$file" '$file | @uri')
  proposed_blob=$(api GET "$project/repository/files/$path?ref=$branch" | jq --raw-output .blob_id)
fi
# A new commit would need another plan and another approval.
if [ "$proposed_blob" != "$(git hash-object -- "$file")" ]; then
  action=create
  if git cat-file -e "$CI_COMMIT_SHA:$file" 2> /dev/null; then
    action=update
  fi
  jq --null-input --arg branch "$branch" --arg start "$CI_COMMIT_SHA" --arg message "$title" \
    --arg action "$action" --arg path "$file" --rawfile content "$file" \
    '{branch: $branch, start_sha: $start, force: true, commit_message: $message,
      actions: [{action: $action, file_path: $path, content: $content}]}' |
    request '"committed \(.id)"' POST repository/commits
fi

body=$(jq --null-input --arg title "$title" --rawfile text "$text" --arg branch "$branch" \
  --arg target "$CI_DEFAULT_BRANCH" '{title: $title, description: $text, source_branch: $branch,
    target_branch: $target, remove_source_branch: true}')
if [ -n "$number" ]; then
  jq '{title, description}' <<< "$body" |
    request '"updated \(.web_url)"' PUT "merge_requests/$number"
else
  request '"opened \(.web_url)"' POST merge_requests <<< "$body"
fi
