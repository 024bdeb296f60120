-- Runs at the primary's first start. The replica receives these users through replication.
create user replicator identified by 'replicator';
grant replication slave on *.* to replicator;

-- The SQL example creates its own databases. This user is not an administrator, so it cannot write to the replica.
create user app identified by 'app';
grant all on `dure\_example\_%`.* to app;
