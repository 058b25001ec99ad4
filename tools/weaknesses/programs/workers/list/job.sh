# Submit one job to the list, and wait for it.
set -e
job=$(cat /proc/sys/kernel/random/uuid)
redis-cli -e -u "$REDIS_URL" rpush simian "$job"
exec redis-cli -e -u "$REDIS_URL" blpop "done:$job" 0
