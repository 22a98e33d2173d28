#!/usr/bin/env bash
# Opens a pull request that changes one file, or updates the existing one:
# propose.sh BRANCH TITLE TEXT FILE
#
# TEXT is a file with the description, FILE is the changed file.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=api.sh
. "$(dirname "$0")/api.sh"

branch=$1 title=$2 text=$3 file=$4
# request FILTER METHOD PATH: sends standard input, and prints one field of the response.
request() {
  local response
  response=$(api "$2" "$3" --data-binary @-) || { printf '%s\n' "$response" >&2; return 1; }
  jq --raw-output "$1" <<< "$response"
}

number=$(api GET "pulls?state=open&head=${GITHUB_REPOSITORY%/*}:$branch" |
  jq --raw-output '.[0].number // empty')
proposed_blob=''
if [ -n "$number" ]; then
  path=$(jq --null-input --raw-output --arg file "$file" '$file | split("/") | map(@uri) | join("/")')
  proposed_blob=$(api GET "contents/$path?ref=$branch" | jq --raw-output .sha)
fi
# A new commit would need another plan and another approval.
if [ "$proposed_blob" != "$(git hash-object -- "$file")" ]; then
  base=$(git rev-parse "$GITHUB_SHA^{tree}")
  tree=$(jq --null-input --arg base "$base" --arg path "$file" --rawfile content "$file" \
    '{base_tree: $base, tree: [{path: $path, mode: "100644", type: "blob", content: $content}]}' |
    request .sha POST git/trees)
  commit=$(jq --null-input --arg tree "$tree" --arg parent "$GITHUB_SHA" --arg message "$title" \
    '{message: $message, tree: $tree, parents: [$parent]}' | request .sha POST git/commits)
  known=$(api GET "git/matching-refs/heads/$branch" |
    jq --arg ref "refs/heads/$branch" 'any(.[]; .ref == $ref)')
  if [ "$known" = true ]; then
    jq --null-input --arg sha "$commit" '{sha: $sha, force: true}' |
      request .ref PATCH "git/refs/heads/$branch"
  else
    jq --null-input --arg sha "$commit" --arg ref "refs/heads/$branch" '{ref: $ref, sha: $sha}' |
      request .ref POST git/refs
  fi
fi

body=$(jq --null-input --arg title "$title" --rawfile text "$text" --arg head "$branch" \
  --arg base "$GITHUB_REF_NAME" '{title: $title, body: $text, head: $head, base: $base}')
if [ -n "$number" ]; then
  jq '{title, body}' <<< "$body" | request '"updated \(.html_url)"' PATCH "pulls/$number"
else
  request '"opened \(.html_url)"' POST pulls <<< "$body"
fi
