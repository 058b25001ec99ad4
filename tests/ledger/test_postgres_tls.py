"""The ledger and leader election trust an intermediate CA without its root, but not its siblings."""

import shutil
from contextlib import closing
from pathlib import Path

import psycopg
import pytest

from simian_army.agent.leader.postgres import connect
from simian_army.core.util.clock import SystemClock
from simian_army.ledger.postgres import PostgresDatabase
from simian_army.ledger.url import parse_url
from tests.real.cluster.debian import postgres_binaries
from tools.cluster.postgres import Postgres
from tools.cluster.trust import Authority
from tools.cluster.waiting import BUSY


def enable_tls(server, authority):
    ((data,),) = server.run("SHOW data_directory")
    certificate, key = authority.issue("server", hosts=["127.0.0.1"])
    for source, name in ((certificate, "server.crt"), (key, "server.key")):
        copy = shutil.copyfile(source, Path(data, name))
        copy.chmod(0o600)
        shutil.chown(copy, Path(data).stat().st_uid)
    server.run("ALTER SYSTEM SET ssl = on")
    server.stop()
    server.start()


@pytest.mark.real
def test_intermediate_ca_is_enough(tmp_path_factory):
    root = Authority(tmp_path_factory.mktemp("root"))
    intermediate = Authority(tmp_path_factory.mktemp("intermediate"), root)
    sibling = Authority(tmp_path_factory.mktemp("sibling"), root)
    with Postgres(postgres_binaries()) as server:
        enable_tls(server, intermediate)
        url = f"{server.url('postgres')}?sslmode=verify-full&sslrootcert="

        with connect(f"{url}{intermediate.file}", "agent", BUSY, SystemClock()) as connection:
            assert connection.pgconn.ssl_in_use
        with closing(PostgresDatabase(parse_url(f"{url}{intermediate.file}"))) as database, database.time_limit():
            database.connect().close()
        with pytest.raises(psycopg.OperationalError, match="certificate"):
            connect(f"{url}{sibling.file}", "agent", BUSY, SystemClock())
