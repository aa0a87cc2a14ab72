// The metrics page of Patroni 4.1.5, as recorded from a running agent, without the help texts.

enum GoldenMetrics {
    static let primary = #"""
        # TYPE patroni_version gauge
        patroni_version{scope="batman",name="p0"} 040105
        # TYPE patroni_postgres_running gauge
        patroni_postgres_running{scope="batman",name="p0"} 1
        # TYPE patroni_postmaster_start_time gauge
        patroni_postmaster_start_time{scope="batman",name="p0"} 1795236923.273307
        # TYPE patroni_primary gauge
        patroni_primary{scope="batman",name="p0"} 1
        # TYPE patroni_xlog_location counter
        patroni_xlog_location{scope="batman",name="p0"} 50615896
        # TYPE patroni_standby_leader gauge
        patroni_standby_leader{scope="batman",name="p0"} 0
        # TYPE patroni_replica gauge
        patroni_replica{scope="batman",name="p0"} 0
        # TYPE patroni_sync_standby gauge
        patroni_sync_standby{scope="batman",name="p0"} 0
        # TYPE patroni_quorum_standby gauge
        patroni_quorum_standby{scope="batman",name="p0"} 0
        # TYPE patroni_xlog_received_location counter
        patroni_xlog_received_location{scope="batman",name="p0"} 0
        # TYPE patroni_xlog_replayed_location counter
        patroni_xlog_replayed_location{scope="batman",name="p0"} 0
        # TYPE patroni_xlog_replayed_timestamp gauge
        patroni_xlog_replayed_timestamp{scope="batman",name="p0"} 0
        # TYPE patroni_xlog_paused gauge
        patroni_xlog_paused{scope="batman",name="p0"} 0
        # TYPE patroni_postgres_streaming gauge
        patroni_postgres_streaming{scope="batman",name="p0"} 0
        # TYPE patroni_postgres_in_archive_recovery gauge
        patroni_postgres_in_archive_recovery{scope="batman",name="p0"} 0
        # TYPE patroni_postgres_server_version gauge
        patroni_postgres_server_version{scope="batman",name="p0"} 150018
        # TYPE patroni_cluster_unlocked gauge
        patroni_cluster_unlocked{scope="batman",name="p0"} 0
        # TYPE patroni_failsafe_mode_is_active gauge
        patroni_failsafe_mode_is_active{scope="batman",name="p0"} 0
        # TYPE patroni_postgres_timeline gauge
        patroni_postgres_timeline{scope="batman",name="p0"} 1
        # TYPE patroni_dcs_last_seen gauge
        patroni_dcs_last_seen{scope="batman",name="p0"} 1795237031
        # TYPE patroni_pending_restart gauge
        patroni_pending_restart{scope="batman",name="p0"} 0
        # TYPE patroni_is_paused gauge
        patroni_is_paused{scope="batman",name="p0"} 0
        # Values: 0=initdb, 1=initdb_failed, 2=custom_bootstrap, 3=custom_bootstrap_failed, 4=creating_replica, 5=running, 6=starting, 7=bootstrap_starting, 8=start_failed, 9=restarting, 10=restart_failed, 11=stopping, 12=stopped, 13=stop_failed, 14=crashed
        # TYPE patroni_postgres_state gauge
        patroni_postgres_state{scope="batman",name="p0"} 5
        """#

    /// Values only; the other lines are those of the primary.
    static let syncStandbyValues = #"""
        patroni_version{scope="batman",name="p1"} 040105
        patroni_postgres_running{scope="batman",name="p1"} 1
        patroni_postmaster_start_time{scope="batman",name="p1"} 1795236949.15273
        patroni_primary{scope="batman",name="p1"} 0
        patroni_xlog_location{scope="batman",name="p1"} 0
        patroni_standby_leader{scope="batman",name="p1"} 0
        patroni_replica{scope="batman",name="p1"} 1
        patroni_sync_standby{scope="batman",name="p1"} 1
        patroni_quorum_standby{scope="batman",name="p1"} 0
        patroni_xlog_received_location{scope="batman",name="p1"} 50615992
        patroni_xlog_replayed_location{scope="batman",name="p1"} 50615992
        patroni_xlog_replayed_timestamp{scope="batman",name="p1"} 1795237055.917181
        patroni_xlog_paused{scope="batman",name="p1"} 0
        patroni_postgres_streaming{scope="batman",name="p1"} 1
        patroni_postgres_in_archive_recovery{scope="batman",name="p1"} 0
        patroni_postgres_server_version{scope="batman",name="p1"} 150018
        patroni_cluster_unlocked{scope="batman",name="p1"} 0
        patroni_failsafe_mode_is_active{scope="batman",name="p1"} 0
        patroni_postgres_timeline{scope="batman",name="p1"} 1
        patroni_dcs_last_seen{scope="batman",name="p1"} 1795237077
        patroni_pending_restart{scope="batman",name="p1"} 1
        patroni_is_paused{scope="batman",name="p1"} 0
        patroni_postgres_state{scope="batman",name="p1"} 5
        """#
}
