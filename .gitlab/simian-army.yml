# GitLab CI job templates. docs/guides/ci.md shows how to include and extend them.
# Defaults are set in the scripts, because a job's variables would override your top-level ones.

# Installs `simian` for your own `script`. SIMIAN_PACKAGE is what pip installs. It defaults to this version from PyPI,
# once that is published.
.simian-army:
  image: python:3.14-slim # GitLab needs a shell, which the Simian Army image lacks
  before_script:
    - pip install --quiet --disable-pip-version-check --root-user-action=ignore "${SIMIAN_PACKAGE:-simian-army==0.2.0}"

# Checks the files in SIMIAN_MANIFESTS, and fails at the severity in SIMIAN_FAIL_ON: `error` (the default) or `warning`.
# The merge request shows the new findings as Code Quality, provided that the job also runs on the target branch.
.simian-conform:
  extends: .simian-army
  script:
    - simian conform -f "$SIMIAN_MANIFESTS" --format codequality --output gl-code-quality-report.json
    - simian conform -f "$SIMIAN_MANIFESTS" --fail-on "${SIMIAN_FAIL_ON:-error}"
  artifacts:
    reports:
      codequality: gl-code-quality-report.json

# Runs SIMIAN_MONKEY once, optionally only on SIMIAN_TARGET. The merge request shows the report.
# SIMIAN_CONFIG names the configuration, and defaults to simian.yaml. A run that tests nothing only warns, unless
# SIMIAN_FAIL_ON_NOT_TESTED is "true".
.simian-once:
  extends: .simian-army
  resource_group: simian-army # one job at a time, because each has its own ledger
  script:
    - &read-fail-on |
      case "${SIMIAN_FAIL_ON_NOT_TESTED:-false}" in
        true) fail_on=not-tested ;;
        false) fail_on=unanalysed ;;
        *) echo "SIMIAN_FAIL_ON_NOT_TESTED must be true or false" && exit 2 ;;
      esac
    - simian once "$SIMIAN_MONKEY" ${SIMIAN_TARGET:+--target "$SIMIAN_TARGET"} -c "${SIMIAN_CONFIG:-simian.yaml}"
      --report chaos.xml --fail-on "$fail_on"
  after_script: # a missing report means that the job was cancelled or timed out
    - test -e chaos.xml || simian revert --all -c "${SIMIAN_CONFIG:-simian.yaml}"
  allow_failure:
    exit_codes: 3 # not tested
  artifacts:
    reports:
      junit: chaos.xml

# Runs `simian test` on SIMIAN_TARGET, optionally requesting the path SIMIAN_REQUEST.
# SIMIAN_CONFIG and SIMIAN_FAIL_ON_NOT_TESTED work as in .simian-once.
.simian-test:
  extends: .simian-once
  script:
    - *read-fail-on
    - &read-strict if [ "$fail_on" = not-tested ]; then strict=--fail-on=not-tested; else strict=; fi
    - simian test "$SIMIAN_TARGET" ${SIMIAN_REQUEST:+--request "$SIMIAN_REQUEST"} -c "${SIMIAN_CONFIG:-simian.yaml}"
      --report chaos.xml $strict

# Runs `simian test` on a local process. SIMIAN_ARGUMENTS has the options, then `--` and the service's command.
# SIMIAN_FAIL_ON_NOT_TESTED works as in .simian-once.
.simian-test-local:
  extends: .simian-army
  script:
    - *read-fail-on
    - *read-strict
    - eval "simian test --report resilience.xml $strict $SIMIAN_ARGUMENTS"
  allow_failure:
    exit_codes: 3 # not tested
  artifacts:
    reports:
      junit: resilience.xml
