# Runs `simian` in a GitHub workflow. docs/guides/ci.md shows how to use it.
# The command's report becomes the job summary. The runner needs Linux, and Python with `venv`. The action downloads
# Python 3.14 if the runner lacks it.
name: Simian Army
description: Check manifests, test a service, compare two releases or inject a fault, and report the result
branding: {icon: shield, color: orange}

inputs:
  command:
    description: Arguments for `simian`, such as `conform -f manifests/`. No shell expansion is performed
    required: true
  fail-on-not-tested:
    description: If `true`, the step fails when `test`, `once` or `gameday` tested nothing, or `test` left out something that an annotation names. By default, the step only warns if nothing was tested
    default: "false"

outputs:
  exit-code:
    description: The command's exit code
    value: ${{ steps.run.outputs.exit-code }}
  sarif:
    description: Path of the SARIF file that `conform` wrote, for github/codeql-action/upload-sarif
    value: ${{ steps.run.outputs.sarif }}

runs:
  using: composite
  steps:
    - name: Install
      shell: bash
      run: |
        home=$RUNNER_TEMP/simian-army
        python3 -m venv "$home/tools" ||
          { echo "::error title=Simian Army::Python needs its venv module: install python3-venv or use actions/setup-python" && exit 2; }
        "$home/tools/bin/pip" install --quiet --disable-pip-version-check \
          --require-hashes -r "$GITHUB_ACTION_PATH/tools/packaging/tools.txt"
        # `uv sync --locked` fails if the runner uses a package mirror; exported hashes are valid for any index
        cd "$GITHUB_ACTION_PATH"
        uv() { "$home/tools/bin/uv" --quiet "$@"; }
        uv export --frozen --no-dev --no-emit-project --output-file "$home/requirements.txt"
        uv venv --allow-existing "$home/venv" # downloads the Python of .python-version if the runner lacks it
        uv pip install --python "$home/venv" --require-hashes -r "$home/requirements.txt"
        uv pip install --python "$home/venv" --no-deps .

    - name: Run
      id: run
      shell: bash
      env:
        COMMAND: ${{ inputs.command }}
        FAIL_ON_NOT_TESTED: ${{ inputs.fail-on-not-tested }}
      run: |
        # A command under test inherits this environment, and must find the job's own Python, not the action's
        simian=$(PATH=$RUNNER_TEMP/simian-army/venv/bin:$PATH && command -v simian)
        export -n COMMAND FAIL_ON_NOT_TESTED
        lines=$(xargs printf '%s\n' <<< "$COMMAND") || exit 2 # xargs handles quotes but expands nothing
        words=() # macOS has Bash 3.2, which cannot read lines into an array in one command
        while IFS= read -r word; do words+=("$word"); done <<< "$lines"
        case ${FAIL_ON_NOT_TESTED:-false} in
          true) fail_on=not-tested ;;
          false) fail_on=unanalysed ;;
          *) echo "::error title=Simian Army::fail-on-not-tested must be true or false" && exit 2 ;;
        esac

        at=0 # the position of the command's name: -c FILE may come before it
        while [[ ${words[at]} == -* ]]; do
          case ${words[at]} in -c | --config) ((at += 2)) ;; *) ((at += 1)) ;; esac
        done
        runs_test=false
        case ${words[at]} in
          conform)
            sarif=$(mktemp "$RUNNER_TEMP/XXXXXX.sarif")
            plain=() # --json would override --format
            for word in "${words[@]}"; do [[ $word == --json ]] || plain+=("$word"); done
            "$simian" "${plain[@]}" --format sarif --output "$sarif" || true # the command itself runs below
            [[ ! -s $sarif ]] || echo "sarif=$sarif" >> "$GITHUB_OUTPUT"
            ;;
          once | gameday) # the user's options come last, so that their own --fail-on wins
            runs_test=true
            words=("${words[@]:0:at+1}" --report "$GITHUB_STEP_SUMMARY" --fail-on "$fail_on" "${words[@]:at+1}")
            ;;
          test)
            runs_test=true
            [[ $fail_on != not-tested ]] || words=("${words[@]:0:at+1}" --fail-on not-tested "${words[@]:at+1}")
            words=("${words[@]:0:at+1}" --report "$GITHUB_STEP_SUMMARY" "${words[@]:at+1}")
            ;;
        esac

        # On cancellation GitHub signals only this shell. Forward the signal, so that simian reverts its faults
        trap 'kill "$!"' INT TERM
        "$simian" "${words[@]}" &
        until wait "$!"; code=$?; ((code <= 128)) || ! kill -0 "$!" 2> /dev/null; do :; done

        echo "exit-code=$code" >> "$GITHUB_OUTPUT"
        if $runs_test && ((code == 3)); then
          echo "::warning title=Simian Army::Not tested. See the log for the reason."
          code=0
        fi
        exit "$code"
