-- Runs at the replica's first start. The image then restarts the server, which starts the replication.
change replication source to
  source_host = 'mysql-primary',
  source_user = 'replicator',
  source_password = 'replicator',
  source_auto_position = 1,
  -- Without TLS, the password is encrypted with the primary's public key.
  get_source_public_key = 1,
  -- By default, the replica retries once a minute, and gives up after ten attempts.
  source_connect_retry = 2,
  source_retry_count = 1000000;
