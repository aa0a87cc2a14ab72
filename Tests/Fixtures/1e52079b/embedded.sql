BEGIN TRANSACTION;
CREATE TABLE keys (
    path TEXT PRIMARY KEY, value TEXT NOT NULL, version INTEGER NOT NULL, session INTEGER
) WITHOUT ROWID;
INSERT INTO "keys" VALUES('/service/demo/config','{"ttl":60,"loop_wait":2,"retry_timeout":20,"failsafe_mode":true,"maximum_lag_on_failover":1073741824,"postgresql":{"use_pg_rewind":true}}',6,NULL);
INSERT INTO "keys" VALUES('/service/demo/failover','{}',30,NULL);
INSERT INTO "keys" VALUES('/service/demo/failsafe','{"a":"http://127.0.0.1:39621/patroni","b":"http://127.0.0.1:55243/patroni"}',14,NULL);
INSERT INTO "keys" VALUES('/service/demo/history','[]',80,NULL);
INSERT INTO "keys" VALUES('/service/demo/initialize','7723640329984795112',79,NULL);
INSERT INTO "keys" VALUES('/service/demo/leader','a',51,3);
INSERT INTO "keys" VALUES('/service/demo/members/a','{"conn_url":"postgres://127.0.0.1:60191/postgres","api_url":"http://127.0.0.1:39621/patroni","state":"running","role":"primary","version":"4.1.5","xlog_location":167772160,"timeline":1,"guards":"fencer"}',92,3);
INSERT INTO "keys" VALUES('/service/demo/members/b','{"conn_url":"postgres://127.0.0.1:55609/postgres","api_url":"http://127.0.0.1:55243/patroni","state":"running","role":"replica","version":"4.1.5","xlog_location":167772160,"replay_lsn":167772160,"receive_lsn":167772160,"replication_state":"streaming","timeline":1,"guards":"fencer"}',95,4);
INSERT INTO "keys" VALUES('/service/demo/status','{"optime":167772160,"slots":{"a":167772160,"b":167772160},"retain_slots":["a","b"]}',96,NULL);
INSERT INTO "keys" VALUES('/service/demo/timeline','3',52,NULL);
INSERT INTO "keys" VALUES('/service/demo/upgrade','{"version":17,"step":"done","attempts":1,"bin_dir":"/usr/lib/postgresql/17/bin","leader":"a","old_identifier":"7723639914847217292","new_identifier":"7723640329984795112"}',87,NULL);
CREATE TABLE revision (number INTEGER NOT NULL);
INSERT INTO "revision" VALUES(96);
CREATE TABLE sessions (
    id INTEGER PRIMARY KEY AUTOINCREMENT, boot TEXT NOT NULL, expires INTEGER NOT NULL, owner TEXT NOT NULL
);
INSERT INTO "sessions" VALUES(3,'BOOT',25868026856565,'a/29650/25714293463605');
INSERT INTO "sessions" VALUES(4,'BOOT',25867168225582,'b/31941/25774764434637');
DELETE FROM "sqlite_sequence";
INSERT INTO "sqlite_sequence" VALUES('sessions',4);
COMMIT;
PRAGMA user_version = 1;
