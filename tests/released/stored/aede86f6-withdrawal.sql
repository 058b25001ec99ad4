BEGIN TRANSACTION;
CREATE TABLE alembic_version (
        version_num VARCHAR(32) NOT NULL,
        CONSTRAINT alembic_version_pkc PRIMARY KEY (version_num)
    );
INSERT INTO "alembic_version" VALUES('0002');
CREATE TABLE events (
        seq INTEGER NOT NULL,
        at VARCHAR(32) NOT NULL,
        phase VARCHAR(16) NOT NULL,
        run TEXT NOT NULL,
        actor TEXT NOT NULL,
        entry TEXT NOT NULL,
        target TEXT NOT NULL,
        name TEXT NOT NULL,
        scope TEXT NOT NULL,
        config TEXT NOT NULL,
        data TEXT NOT NULL,
        leashed SMALLINT NOT NULL,
        embedded SMALLINT NOT NULL,
        "key" TEXT,
        previous VARCHAR(64) NOT NULL,
        hash VARCHAR(64) NOT NULL,
        PRIMARY KEY (seq)
    );
INSERT INTO "events" VALUES(1,'2026-12-02T10:00:04.667244+00:00','configured','','root@vm','','','','','ad746602de057efd38b5ff85a2e26b7afbb925d1f292a6bab399850c008bbd3f','{"by_command":false,"file":"/srv/withdrawal/test_ctrl_c_withdraws_the_requ1/simian.yaml","pid":8034,"settings":{"calendars":"d73c5c5ad185184ed222ac7a418dbcc7","dry_run":false,"monkeys":"8d32e52094a7d2c135942cd50b130eaa","platforms.kubernetes.cluster_uid":"58e5bb7d60b7704a285986a0e895cdff","platforms.kubernetes.namespaces":"1bacd0bb0c277c74f2f63d72a094c595","safety":"93051036cf0f05512a80234606b681bd","timezone":"88564bedf39f10f0efd372cd9e95ed7d"}}',0,0,'once/d4647f81d69ff5dd24e75cd1556e2478','0000000000000000000000000000000000000000000000000000000000000000','768d00ac6bc0df7f75324b96ca1f6f096600bf821829168a7f722f9d7e941fd8');
INSERT INTO "events" VALUES(2,'2026-12-02T10:00:04.721657+00:00','requested','','root@vm','simian inject','','','','ad746602de057efd38b5ff85a2e26b7afbb925d1f292a6bab399850c008bbd3f','{"fault":"pod-evict","hold":null,"lock":"inject-0660beb3cc4b87df","measure":false,"only":"shop/web","params":{},"reason":"","restart_callers":false,"settings":{"calendars":"d73c5c5ad185184ed222ac7a418dbcc7","dry_run":false,"monkeys":"8d32e52094a7d2c135942cd50b130eaa","platforms.kubernetes.cluster_uid":"58e5bb7d60b7704a285986a0e895cdff","platforms.kubernetes.namespaces":"1bacd0bb0c277c74f2f63d72a094c595","safety":"93051036cf0f05512a80234606b681bd","timezone":"88564bedf39f10f0efd372cd9e95ed7d"},"shared":false,"verb":"inject","which":""}',0,0,NULL,'768d00ac6bc0df7f75324b96ca1f6f096600bf821829168a7f722f9d7e941fd8','2a6c271b6f99f1b7a4723d276d63375510ae935e74c9d1dff37710eafe0e7745');
INSERT INTO "events" VALUES(3,'2026-12-02T10:00:04.947495+00:00','requested','','root@vm','','','','','ad746602de057efd38b5ff85a2e26b7afbb925d1f292a6bab399850c008bbd3f','{"about":2,"reason":"","verb":"acknowledge"}',0,0,'request/2/acknowledge','2a6c271b6f99f1b7a4723d276d63375510ae935e74c9d1dff37710eafe0e7745','c9163afd2c25818af618437d239e2b8a1191546e75a468f17ec9b60a73357c7c');
INSERT INTO "events" VALUES(4,'2026-12-02T10:00:04.988370+00:00','requested','','root@vm','','','','','ad746602de057efd38b5ff85a2e26b7afbb925d1f292a6bab399850c008bbd3f','{"about":2,"reason":"the request was interrupted","verb":"withdraw"}',0,0,'request/2/withdraw','c9163afd2c25818af618437d239e2b8a1191546e75a468f17ec9b60a73357c7c','f51e8cb8bd59fa4f2c755d6c1f8224e33010578131db36e4aa38c359ca2ffe69');
INSERT INTO "events" VALUES(5,'2026-12-02T10:00:05.098601+00:00','fired','szkcncc4hu','root@vm','simian inject','','','','ad746602de057efd38b5ff85a2e26b7afbb925d1f292a6bab399850c008bbd3f','{"announced":[],"at":"2026-12-02T10:00:04.721657+00:00","candidates":1,"digest":"78b4bc52fe5095b45a8eba48efcead6ab7d28a78844c489564f46fa50e831c84","due":[],"eligible":1,"exposure":null,"gaps":[],"rehearsal":false,"reports":false,"request":2,"seed":"fixed","single":true,"spared":[],"want":1}',0,0,'test/simian inject/2026-12-02T10:00:04.721657+00:00','f51e8cb8bd59fa4f2c755d6c1f8224e33010578131db36e4aa38c359ca2ffe69','3bc4347987aed0ace769b2bd8b14aea750a9542b8aefd4812a906717f585df07');
INSERT INTO "events" VALUES(6,'2026-12-02T10:00:05.162151+00:00','found','','root@vm','simian inject','','','','ad746602de057efd38b5ff85a2e26b7afbb925d1f292a6bab399850c008bbd3f','{"detail":"shop/Deployment/web opted in","group":"shop/Deployment/web","rule":"opted-in","severity":"info"}',0,0,'opted-in/shop/Deployment/web','3bc4347987aed0ace769b2bd8b14aea750a9542b8aefd4812a906717f585df07','18a77467fec72655194638e093ed4dad7d5189a9b481b9872be6a259453098f4');
INSERT INTO "events" VALUES(7,'2026-12-02T10:00:05.166134+00:00','denied','szkcncc4hu','root@vm','simian inject','','','','ad746602de057efd38b5ff85a2e26b7afbb925d1f292a6bab399850c008bbd3f','{"candidates":1,"drawn":[{"changes":{"withdrawn":"see the reason"},"fault":"pod-evict","group":"shop/Deployment/web","id":"e4631b55-3fde-45b4-a886-904732dce811","name":"pod shop/web-d7e32f5e44-dlnjh","verdicts":[{"allowed":false,"guard":"withdrawn","reason":"the request for this run was withdrawn"}]}],"eligible":1,"findings":[],"location":{"embedded":false,"id":"2c63888f-28f0-4481-be6d-dce7a7ace732","name":"here","platform":"kubernetes"},"refused":{"withdrawn":1},"reports":false,"spared":[],"taken":0,"waiting":[],"want":1,"warnings":[]}',0,0,NULL,'18a77467fec72655194638e093ed4dad7d5189a9b481b9872be6a259453098f4','db4b794819734eb35f3b04821bab759b4fc5e92eb847788475447f7484429a1d');
INSERT INTO "events" VALUES(8,'2026-12-02T10:00:05.167792+00:00','closed','szkcncc4hu','root@vm','simian inject','','','','ad746602de057efd38b5ff85a2e26b7afbb925d1f292a6bab399850c008bbd3f','{"candidates":1,"drawn":[{"changes":{"withdrawn":"see the reason"},"fault":"pod-evict","group":"shop/Deployment/web","id":"e4631b55-3fde-45b4-a886-904732dce811","name":"pod shop/web-d7e32f5e44-dlnjh","verdicts":[{"allowed":false,"guard":"withdrawn","reason":"the request for this run was withdrawn"}]}],"eligible":1,"findings":[],"refused":{"withdrawn":1},"reports":false,"request":2,"spared":[],"taken":0,"waiting":[],"want":1,"warnings":[]}',0,0,'once/63eaf4fe212a4772d7bb3dedd5aea6ae','db4b794819734eb35f3b04821bab759b4fc5e92eb847788475447f7484429a1d','71cb586841ec73eebe6525201e4d1eb093f89b23829443ef41b0655e79d7ca10');
CREATE TABLE lines (
        run TEXT NOT NULL,
        target TEXT NOT NULL,
        seq INTEGER NOT NULL,
        judged INTEGER NOT NULL,
        PRIMARY KEY (run, target)
    );
CREATE TABLE open_faults (
        run TEXT NOT NULL,
        target TEXT NOT NULL,
        seq INTEGER NOT NULL,
        phase VARCHAR(16) NOT NULL,
        PRIMARY KEY (run, target)
    );
CREATE UNIQUE INDEX ix_events_key ON events ("key");
CREATE INDEX ix_events_attempt ON events (run, target, seq);
CREATE INDEX ix_events_phase ON events (phase, seq);
CREATE INDEX ix_events_phase_at ON events (phase, at);
CREATE INDEX ix_events_at ON events (at);
CREATE INDEX ix_events_entry ON events (entry, seq);
CREATE INDEX ix_events_target ON events (target, seq);
CREATE INDEX ix_events_name ON events (name);
CREATE UNIQUE INDEX ix_open_faults_target ON open_faults (target);
CREATE TRIGGER events_no_update BEFORE update ON events BEGIN SELECT RAISE(ABORT, 'the ledger is append-only'); END;
CREATE TRIGGER events_no_delete BEFORE delete ON events BEGIN SELECT RAISE(ABORT, 'the ledger is append-only'); END;
COMMIT;
