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
INSERT INTO "events" VALUES(1,'2027-01-05T19:18:05.499592+00:00','fired','cr6xw5s4ku','root@vm','evict','','','','b430f531fda7f3f4de9692bfa2809c225d967b5f6a53a075fadbb175994cd1aa','{"announced":[],"at":"2026-11-23T12:00:00+00:00","candidates":4,"digest":"45d72c8638f62d2146da33fd4a1adb598d578517e39dffc924bcb198147bf5eb","due":[],"eligible":4,"exposure":null,"gaps":[],"rehearsal":false,"reports":false,"request":null,"seed":"fixed","single":false,"spared":[],"want":1}',0,0,'test/evict/2026-11-23T12:00:00+00:00','0000000000000000000000000000000000000000000000000000000000000000','2b926cbd374b358080f11cb2c98c6f3b50262381ecebf47f7052f80efee92fd5');
INSERT INTO "events" VALUES(2,'2027-01-05T19:18:05.560145+00:00','intended','cr6xw5s4ku','root@vm','evict','a2442ffd-b750-44e1-9c57-32062ba210d8','api-d7604c6b81-9sq66','shop','b430f531fda7f3f4de9692bfa2809c225d967b5f6a53a075fadbb175994cd1aa','{"born":"2027-01-05T19:18:02+00:00","deadline":"2027-01-05T19:18:05.559304+00:00","group":"shop/Deployment/api","hold":0.0,"kind":"pod-evict","location":{"embedded":false,"id":"2c63888f-28f0-4481-be6d-dce7a7ace732","name":"here","platform":"kubernetes"},"name":"api-d7604c6b81-9sq66","origin":{"ca":"","id":"2c63888f-28f0-4481-be6d-dce7a7ace732","name":"here","server":"http://127.0.0.1:46629"},"params":{},"places":{"node":["node-c"]},"platform":"kubernetes","recovery_limit":300.0,"scope":"shop","spare":"kubectl annotate deployment api -n shop simian-army/spare-on=2027-01-05 --overwrite","strikes":"pod","target":{"kind":"pod","name":"pod shop/api-d7604c6b81-9sq66","platform":"kubernetes"},"tested":[{"images":{"api":"example.invalid/api:1"},"name":"shop/Deployment/api","revision":"1"}],"undo":null,"verdicts":[{"allowed":true,"guard":"opt-in","reason":"simian-army/chaos=enabled on Deployment api"},{"allowed":true,"guard":"spare-on","reason":"simian-army/spare-on is not set on any affected target"},{"allowed":true,"guard":"protected","reason":"namespace shop is not protected (safety.protected: kube-system, kube-public, kube-node-lease)"},{"allowed":true,"guard":"min-age","reason":"not applicable: safety.min_age is 0 s"},{"allowed":true,"guard":"myself","reason":"the target is not part of Simian Army"},{"allowed":true,"guard":"controlled","reason":"a controller owns the pod and will replace it"},{"allowed":true,"guard":"irreversible","reason":"not applicable: anything that pod-evict destroys is replaced automatically"},{"allowed":true,"guard":"blackout","reason":"not applicable: no blackouts are configured"},{"allowed":true,"guard":"budget","reason":"0 faults are active, and the limit is 3 (concurrent); 0 faults started in the last 24 h, and the limit is 20 (per_day); 0 faults are active in shop/Deployment/api, and the limit is 1 (per_group); the limit is 4 faults at a time (100% of 4 pods in shop/Deployment/api), and 0 other faults are active (max_percent)"},{"allowed":true,"guard":"blast-radius","reason":"not applicable: the fault affects no other targets"},{"allowed":true,"guard":"callers","reason":"not applicable: not a latency, route or partition fault"},{"allowed":true,"guard":"identity","reason":"http://127.0.0.1:46629 has ID 2c63888f-28f0-4481-be6d-dce7a7ace732, which matches platforms.kubernetes.cluster_uid"},{"allowed":true,"guard":"skew","reason":"this machine''s clock (2027-01-05 19:18:05.558+00:00) is 0.1 s ahead of that of http://127.0.0.1:46629 (2027-01-05 19:18:05.502+00:00); the limit is 5 s"},{"allowed":true,"guard":"webhooks","reason":"the target does not belong to a Service that the API server calls"},{"allowed":true,"guard":"stuck","reason":"there are no stuck faults (faults that could not be reverted)"},{"allowed":true,"guard":"halt","reason":"no halt is in effect"},{"allowed":true,"guard":"quorum","reason":"4 of 4 pods of shop/Deployment/api are ready and 1 must stay ready"},{"allowed":true,"guard":"recovery","reason":"no failed run is waiting for analysis"}],"workloads":[["apps/v1","Deployment","shop","api","dce0d0ce-2de2-44cf-ba9f-ca5416ff0052"]]}',0,0,'once/98356cbec57652c3ab89ee3141b23d92','2b926cbd374b358080f11cb2c98c6f3b50262381ecebf47f7052f80efee92fd5','9f23b41e6dba6a447c1b97e462856283900b5f3ed45f4daf57b9b695956bd2ca');
INSERT INTO "events" VALUES(3,'2027-01-05T19:18:05.582670+00:00','injected','cr6xw5s4ku','root@vm','evict','a2442ffd-b750-44e1-9c57-32062ba210d8','','','b430f531fda7f3f4de9692bfa2809c225d967b5f6a53a075fadbb175994cd1aa','{"kind":"pod-evict","target":{"kind":"pod","name":"pod shop/api-d7604c6b81-9sq66","platform":"kubernetes"}}',0,0,NULL,'9f23b41e6dba6a447c1b97e462856283900b5f3ed45f4daf57b9b695956bd2ca','59e248c4aa1442401d1411f2185082376f331b3a549cb353bf5c76002d58e563');
INSERT INTO "events" VALUES(4,'2027-01-05T19:18:05.585763+00:00','observed','cr6xw5s4ku','root@vm','evict','a2442ffd-b750-44e1-9c57-32062ba210d8','','','b430f531fda7f3f4de9692bfa2809c225d967b5f6a53a075fadbb175994cd1aa','{"detail":"being deleted","kind":"pod-evict","target":{"kind":"pod","name":"pod shop/api-d7604c6b81-9sq66","platform":"kubernetes"}}',0,0,NULL,'59e248c4aa1442401d1411f2185082376f331b3a549cb353bf5c76002d58e563','51e57e50ce2cbe1371fdfa8d997a662157863169d938c6f9a80e8ab2af07188b');
INSERT INTO "events" VALUES(5,'2027-01-05T19:18:05.587375+00:00','found','','root@vm','evict','','','','b430f531fda7f3f4de9692bfa2809c225d967b5f6a53a075fadbb175994cd1aa','{"detail":"shop/Deployment/api opted in","group":"shop/Deployment/api","rule":"opted-in","severity":"info"}',0,0,'opted-in/shop/Deployment/api','51e57e50ce2cbe1371fdfa8d997a662157863169d938c6f9a80e8ab2af07188b','3f269827328778411438fc1b5816d3402119ef8191c7a49f867fc602d78d60bf');
INSERT INTO "events" VALUES(6,'2027-01-05T19:18:05.726193+00:00','closed','cr6xw5s4ku','root@vm','evict','a2442ffd-b750-44e1-9c57-32062ba210d8','','','b430f531fda7f3f4de9692bfa2809c225d967b5f6a53a075fadbb175994cd1aa','{"detail":"4 of 4 pods of shop/Deployment/api are ready","kind":"pod-evict","recovered":0.2,"target":{"kind":"pod","name":"pod shop/api-d7604c6b81-9sq66","platform":"kubernetes"}}',0,0,'once/afc3caf83cc654b805f38184ccbe6b7d','3f269827328778411438fc1b5816d3402119ef8191c7a49f867fc602d78d60bf','21e0616c6fa59889e602d16107c194404d9d35096da95b0075f4239b004aacd3');
INSERT INTO "events" VALUES(7,'2027-01-05T19:18:05.726275+00:00','judged','cr6xw5s4ku','root@vm','evict','a2442ffd-b750-44e1-9c57-32062ba210d8','','shop','b430f531fda7f3f4de9692bfa2809c225d967b5f6a53a075fadbb175994cd1aa','{"cluster":"2c63888f-28f0-4481-be6d-dce7a7ace732","detail":"3 pods crashed during the fault: shop/api-d7604c6b81-bbrfl (container api: OOMKilled, exit code 137), shop/api-d7604c6b81-cjg2z (container api: OOMKilled, exit code 137), shop/api-d7604c6b81-gx6xn (container api: OOMKilled, exit code 137)","detail_code":"pod-crashed","evidence":{"crash_detail":{"code":"pod-crashed","scope":"","seen":"","text":"3 pods crashed during the fault: shop/api-d7604c6b81-bbrfl (container api: OOMKilled, exit code 137), shop/api-d7604c6b81-cjg2z (container api: OOMKilled, exit code 137), shop/api-d7604c6b81-gx6xn (container api: OOMKilled, exit code 137)"},"criteria":{"callers":["measured"],"target":["effect"]},"ending":"as planned","recovery_detail":{"code":"recovered","scope":"","seen":"","text":"4 of 4 pods of shop/Deployment/api are ready"},"recovery_limit":300.0,"workloads":[{"crashed":true,"name":"shop/Deployment/api","pod_signs":["pod removed"],"recovery":"in time","role":"target","shutdowns":[[1799176685.6,1799176685.7]]}]},"group":"shop/Deployment/api","kind":"pod-evict","limit":300.0,"outcome":"bad","pods":{"events":[{"at":"2027-01-05T19:18:05Z","change":"crashed","container":"api","exit_code":137,"group":"shop/Deployment/api","pod":"shop/api-d7604c6b81-bbrfl","reason":"OOMKilled"},{"at":"2027-01-05T19:18:05Z","change":"crashed","container":"api","exit_code":137,"group":"shop/Deployment/api","pod":"shop/api-d7604c6b81-cjg2z","reason":"OOMKilled"},{"at":"2027-01-05T19:18:05Z","change":"crashed","container":"api","exit_code":137,"group":"shop/Deployment/api","pod":"shop/api-d7604c6b81-gx6xn","reason":"OOMKilled"},{"at":"2027-01-05T19:18:05.626784Z","change":"evicted","group":"shop/Deployment/api","pod":"shop/api-d7604c6b81-9sq66"},{"at":"2027-01-05T19:18:05.656506Z","change":"replacement-ready","group":"shop/Deployment/api","pod":"shop/api-d7604c6b81-n2v4x"},{"at":"2027-01-05T19:18:05.726563Z","change":"still-terminating","group":"shop/Deployment/api","pod":"shop/api-d7604c6b81-9sq66","seconds":0.1}],"lowest_ready":{"shop/Deployment/api":3}},"recovered":0.2,"results":{"shop/Deployment/api":{"felt":"effect","result":"failed","role":"target"}},"scope":"shop","target":{"kind":"pod","name":"pod shop/api-d7604c6b81-9sq66","platform":"kubernetes"}}',0,0,'judged/cr6xw5s4ku/a2442ffd-b750-44e1-9c57-32062ba210d8','21e0616c6fa59889e602d16107c194404d9d35096da95b0075f4239b004aacd3','8b4c6ac0664e435c9dff1498dfc2c899067f0c943f2ae023f73a6d6719d7af97');
CREATE TABLE lines (
        run TEXT NOT NULL,
        target TEXT NOT NULL,
        seq INTEGER NOT NULL,
        judged INTEGER NOT NULL,
        PRIMARY KEY (run, target)
    );
INSERT INTO "lines" VALUES('cr6xw5s4ku','a2442ffd-b750-44e1-9c57-32062ba210d8',2,7);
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
