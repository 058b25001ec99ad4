# MariaDB with new data at each start. It has no grant tables, so it accepts any user.
set -e
folder="${TMPDIR:-/tmp}/mariadb"
mkdir -p "$folder/data"
cat > "$folder/init.sql" <<END
CREATE DATABASE IF NOT EXISTS shop;
CREATE TABLE IF NOT EXISTS shop.products AS SELECT 'tea' AS name;
END
exec mariadbd --no-defaults --datadir="$folder/data" --socket="$folder/socket" --init-file="$folder/init.sql" \
    --skip-grant-tables --skip-name-resolve --skip-innodb --default-storage-engine=Aria --max-connections=500 "$@"
