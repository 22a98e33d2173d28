# shellcheck shell=bash
# Check the syntax of scripts without running them. An interpreter's message may quote a secret, so
# only its line number is shown.
: "${files:?}"  # a line each
source ../../node/access/errors.sh

while IFS= read -r file; do
  read -r program next _ < <(head -n 1 "$file" | cut -c 3-) || true
  [ "${program##*/}" != env ] || program=$next
  case ${program##*/} in
    sh | bash | dash) check=(-n) ;;
    ruby*) check=(-W0 -c) ;;
    python3*) check=(-m ast) ;;
    *) continue ;;
  esac
  command -v "$program" >/dev/null ||
    refuse interpreter-missing "{host} has no $program for $file" 'Add its package to inventory.baked, and bake.'
  said=$("$program" "${check[@]}" "$file" 2>&1 >/dev/null </dev/null) && continue
  [[ ${said#*"$file"} =~ [0-9]+ ]] || true
  refuse script-invalid "$file:${BASH_REMATCH[0]-1}: syntax error, found on {host}" \
    'Correct the file in configuration.directory, or revert the change. Then run the same command again.'
done <<< "$files"
