/**
 * setting_groups.js - the headings of doc/reference/settings.md with their settings. `make reference` writes this file.
 */

/** @type {[string, string[]][]} */
export const SETTING_GROUPS = [
	['Clients', [
		'listen_addresses', 'port', 'protocols', 'http_port', 'redis_port', 'redis_only', 'etcd_port', 'unix_socket',
		'unix_socket_redis', 'unix_socket_mode', 'unix_socket_group', 'http_hosts', 'etcd_version',
		'notify_keyspace_events', 'tls', 'tls_cert_file', 'tls_key_file', 'tls_ca_file', 'tls_min_version',
		'tls_redis_port', 'tls_redis_certificate', 'max_connections', 'pool_backends', 'max_backends',
		'spare_backends', 'reserved_connections', 'max_value_size', 'scripts', 'script_timeout', 'script_memory',
		'command_memory', 'user_memory', 'script_store_size', 'tcp_keepalive', 'idle_timeout', 'http_idle_timeout',
		'client_timeout', 'login_timeout', 'sched_batch',
	]],
	['Memory', [
		'memory', 'wal_buffers', 'memtable_size', 'memtable_count', 'block_cache_size', 'metadata_size',
		'cache_counts_as_redis', 'eviction_memory', 'release_memory', 'huge_pages',
	]],
	['Log', [
		'wal_segment_size', 'wal_keep', 'wal_spare_segments', 'small_defaults', 'wal_direct',
	]],
	['Tables', [
		'memtable_flush_size', 'table_size', 'blob_threshold', 'compression', 'l0_trigger', 'l0_slowdown',
		'level_ratio', 'snapshot_retention', 'history_retention', 'history_max_size', 'watch_memory', 'disk_reserve',
	]],
	['Cluster', [
		'node_name', 'peer_port', 'peer_listen_addresses', 'advertise_address', 'peer_advertise_address',
		'cluster_members', 'shards', 'shard', 'write_before_rejoin', 'shard_addresses', 'placement', 'rebalance',
		'first_auth', 'first_user', 'first_password_file', 'peer_secret_file', 'peer_auth', 'peer_tls',
		'peer_ca_file', 'election_timeout', 'feature_level', 'follower_requests', 'redis_clients', 'redis_outage',
		'follower_reads', 'stale_reads', 'stale_reads_max_lag', 'availability_zone', 'redis_follower_role',
		'redis_version', 'sentinel_master_name', 'replication_window', 'wal_keep_max', 'hash_check_interval',
		'hash_check_rate', 'leader_priority',
	]],
	['Messages and safety', [
		'log_level', 'log_format', 'slow_request_us', 'slow_log_length', 'latency_event_time', 'audit_log',
		'audit_keys', 'log_file', 'core_dumps', 'stop_notice', 'stuck_timeout',
	]],
];
