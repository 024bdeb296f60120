export interface RoleDescription {
  /** The role, with an example in place of a name. */
  readonly role: string
  /** One line for `dure role list`. */
  readonly allows: string
  /** The role that only reads the same block. */
  readonly readOnly?: string
  /** Further details, as Markdown with links relative to `docs/reference/roles.md`. */
  readonly notes?: string
}

/** Every kind of role. `dure role list` prints them, and the site generates `docs/reference/roles.md` from them. */
export const roleDescriptions: Readonly<
  Record<'keyspaces' | 'blocks' | 'cluster', readonly RoleDescription[]>
> = {
  keyspaces: [
    {
      role: 'watcher:accounts/*',
      allows: 'watches the changes of a keyspace, and cannot get or list its keys',
      notes: 'A watch shows values, including past changes that nodes still retain',
    },
    {
      role: 'reader:accounts/*',
      allows: 'reads, lists and watches a keyspace; reader:* covers all keyspaces',
      notes: 'Only a role for the whole keyspace includes its secondary indexes',
    },
    {
      role: 'writer:accounts/eu-*',
      allows: 'also writes; this example covers the keys that begin with eu-',
      notes:
        '`transact` needs the roles for the keys that it uses. An idempotency key works with any role that writes',
    },
  ],
  blocks: [
    {
      role: 'publisher:orders',
      allows: 'publishes to a topic, and can neither read nor delete its events',
      notes: 'See [what a publisher can do](#what-a-publisher-can-do)',
    },
    {
      role: 'consumer:orders',
      allows: 'reads a topic, and subscribes in any of its consumer groups',
      readOnly: 'reader:+topic/orders',
      notes: 'For retention, it also reads the checkpoints of all projections, but not their rows or errors',
    },
    { role: 'writer:+topic/orders', allows: 'publishes to, subscribes to, trims and removes a topic' },
    {
      role: 'writer:+outbox/*',
      allows: 'relays the events of transactions to Kafka',
      notes:
        'With [Kafka](../stores/kafka.md), at least one running process needs it. `publisher:*` together with `locker:dure-outbox` grants the same',
    },
    {
      role: 'worker:mail',
      allows: 'adds jobs to a queue, and runs them',
      readOnly: 'reader:+queue/mail',
      notes: 'Replaying the dead letter of a job of `steps.jobs` also needs `reader:+saga/NAME`',
    },
    {
      role: 'locker:deploy',
      allows: 'takes the lock, or joins the election, of this name; deploy* for a prefix',
      notes: 'It can also read who holds and awaits other locks, to detect deadlocks',
    },
    {
      role: 'writer:+saga/trip',
      allows: 'starts and runs a saga, and sends it messages; a child saga needs its own role',
      readOnly: 'reader:+saga/trip',
      notes:
        'A parent and its child write to each other, so the workers of both need both roles. `steps.jobs` also needs the `worker` role of every queue that a saga of that name has used',
    },
    {
      role: 'writer:+schedule/tick',
      allows: 'runs or removes a schedule or a reconciliation',
      readOnly: 'reader:+schedule/tick',
    },
    {
      role: 'writer:+limiter/api',
      allows: 'takes from a rate limiter, and resets its keys',
      readOnly: 'reader:+limiter/api',
      notes: 'A worker with `limiter` needs it too',
    },
    {
      role: 'writer:+blob/models',
      allows: 'stores, reads and deletes blobs',
      readOnly: 'reader:+blob/models',
      notes: 'With `acknowledge` or `copies`, an administrator creates the keyspace',
    },
    {
      role: 'writer:+cache/answers',
      allows: 'reads, computes and deletes the values of a cache',
      readOnly: 'reader:+cache/answers',
      notes: 'A reader gets hits, but cannot compute a missing value or invalidate a tag',
    },
    {
      role: 'writer:+stream/carts',
      allows: 'decides, loads and subscribes in an event store',
      readOnly: 'reader:+stream/carts',
      notes:
        'It includes the topic `carts`, to which the store publishes, and `remove`. `trim` needs `writer:+topic/carts`',
    },
    {
      role: 'writer:+projection/totals',
      allows: 'runs and reads a projection; its source needs a reader role',
      readOnly: 'reader:+projection/totals',
      notes:
        'It includes the keyspaces `totals-v1`, `totals-v2` and so on. For `run()`, add `reader:+topic/orders` or `consumer:orders` for a topic, or `reader:+stream/carts` for an event store',
    },
    {
      role: 'reader:+saga/trip',
      allows: 'only reads a saga; likewise +topic, +queue, +schedule, +stream and +projection',
    },
    {
      role: 'reserver',
      allows: 'calls dure.reserve',
      notes: 'The same as `writer:+saga/dure-reserve`, which all reservations share',
    },
    {
      role: 'participant',
      allows: 'takes part in reservations',
      notes: 'The same as `reserver` with `writer:dure-holds/*`',
    },
    {
      role: 'writer:+request/*',
      allows: 'runs the idempotent() middleware',
      notes: 'It covers the stored responses of all services',
    },
    { role: 'writer:+service/billing', allows: 'registers as an instance of a service, and calls it' },
    {
      role: 'caller:billing',
      allows: 'only calls a service',
      notes: 'It also reports the state of its circuit breakers',
    },
    { role: 'writer:+two-phase/*', allows: 'runs and recovers transactions over joined databases' },
    {
      role: 'writer:+database/*',
      allows: 'reports the servers of replicated databases',
      notes: 'Needed only for metrics and the dashboard',
    },
    {
      role: 'writer:+shards/shop',
      allows: 'uses and rebalances a sharded database',
      notes: 'It includes `writer:+database/*`',
    },
    {
      role: 'linker:catalogue',
      allows: 'writes this keyspace for a linked cluster',
      notes: 'For the nodes of [the other cluster](../stores/links.md#secured-clusters)',
    },
  ],
  cluster: [
    {
      role: 'viewer',
      allows: 'sees metrics and the dashboard, with the names and counts of all blocks',
      notes:
        'Keys, jobs, events, saga runs, dead letters and their errors need the reader role of their block',
    },
    {
      role: 'reader:+trace/*',
      allows: 'lets a viewer read traces, whose ids and errors may quote any data',
    },
    { role: 'tracer', allows: 'sends traces' },
    { role: 'operator:members', allows: 'changes members and maintenance mode' },
    {
      role: 'operator:keyspaces',
      allows: 'repairs keyspaces, and deletes those that it may write',
      notes: 'See [deleting keyspaces](../operating/keyspaces.md#roles)',
    },
    { role: 'operator:faults', allows: 'injects faults, on nodes that allow them' },
    { role: 'operator:backup', allows: 'takes backups, which hold all data' },
    { role: 'operator', allows: 'combines viewer, tracer and the four operator roles' },
    {
      role: 'administrator',
      allows: 'does everything, including managing users',
      notes:
        'That includes creating keyspaces with settings, and splitting, moving, draining and recovering partitions',
    },
  ],
}
