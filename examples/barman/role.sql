-- Barman's role and privileges, for PostgreSQL 15 or later.
-- In earlier versions, the functions are pg_start_backup and pg_stop_backup, and the role pg_checkpoint does not exist.
SET search_path = pg_catalog;
CREATE ROLE barman LOGIN REPLICATION;
GRANT pg_read_all_settings, pg_read_all_stats, pg_checkpoint TO barman;
GRANT EXECUTE ON FUNCTION pg_backup_start(text, boolean), pg_backup_stop(boolean), pg_switch_wal(), pg_create_restore_point(text) TO barman;
