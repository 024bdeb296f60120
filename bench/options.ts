import { parseArgs } from 'node:util'
import {
  INDEX_PARTS,
  INDEX_STORES,
  type Settings,
  STEADY_ROWS,
  SUMMARY_PARTS,
  WORKER_ROWS,
} from './benchmarks/benchmark.ts'

export const HELP = `npm run bench                              the summary: all headline ratios, in about an hour; it updates the docs
npm run bench -- --output before.json      the same, kept as a baseline
npm run bench -- --baseline before.json    the same, with a mark on each ratio that got worse
npm run bench -- --from before.json        updates the docs from that file, without measuring
npm run bench -- --quick --rows speed      a short run of one part, to check the setup
npm run bench -- speed --in-flight 256 --operations put --rounds 5
npm run bench -- failover restart --only dure
npm run bench -- all --full --output figures.json

Benchmarks
  summary       short runs of the headline loads, against etcd, Redis and libraries on PostgreSQL (the default)
  postgres-steady  jobs that arrive steadily, also beside a snapshot, jobs with keys, and everyday drains, against pg-boss and graphile-worker
  speed         writes and linearizable reads at 1, 64, 256 and 1,000 in flight, against etcd
  processes     the same from 16 client processes with one call in flight each
  tls           writes and reads with and without TLS
  dashboard     the dashboard of a full cluster in Chromium: load time, and the CPU cost of ten tabs
  watch         1,000 watchers of the same keys: delivery rate and latency
  leases        10,000 leases kept alive
  coordination  locks against etcd and Redis; transactions against plain commits
  contended-lock  only one row of coordination: 16 clients contend for one lock, against etcd
  counter       one counter that 16 clients increment with transact: rate, tail latency and failures
  counter-postgres  the same on PostgreSQL
  queue         jobs enqueued and processed, against BullMQ on Redis
  overload      successful calls a second at 1, 2 and 10 times a store's capacity, and the client's peak memory
  workers       backlogs drained by 1 to 12 worker processes, against pg-boss, graphile-worker and BullMQ
  sagas         sagas of three steps on three nodes, against DBOS on PostgreSQL
  saga-sizes    CPU time of a message in a long saga, and of many children, against small ones
  policies      deadline, bulkhead, retries and breaker around a function, against cockatiel
  spans         CPU time of a span, and the memory of a node that collects 2,000 a second
  traces        the example shop's order rate, with and without tracing
  postgres      jobs, locks and sagas on PostgreSQL, against graphile-worker, pg-boss, BullMQ, advisory locks and DBOS
  postgres-backlog  CPU time of count() and clear(), and idle statements, against plain SQL and pg-boss
  postgres-clients  1, 8 and 32 client processes on PostgreSQL with a 3 ms flush, against pg-boss and DBOS (needs cc)
  postgres-events   CPU time and round trips of an event store and an SQL projection, beside Emmett
  postgres-history  CPU time of a drain with and without history, and of listing the newest ended jobs
  postgres-servers  16 stores on four PostgreSQL servers against one store: CPU, rate, connections, and a move's pause
  postgres-soak on PostgreSQL, the size of tables and indexes under steady jobs (30 minutes with --full)
  events        events published at fixed rates and handled by a group, against Kafka
  replica-reads how five nodes share eventual reads, and the CPU time of getMany against Redis' MGET
  idle-groups   the CPU use of a client and three nodes while 1,000 consumer groups wait for events
  kafka         the Kafka engine against its raw client
  decide        decisions of an event store against plain commits
  indexes       a sorted page from 1,000,000 rows against 10,000; a put with two indexes against a plain one
  node-costs    the CPU use of five idle nodes, and of three nodes for each MB of a blob
  search        a sorted page from 171,000 rows, evaluated by the nodes against in the client
  cache         cache hits, with and without the local layer, against Redis' GET
  partitions    writes in 64 partitions, transfers between two, and the pause of a split
  feature-store a million leaderless keys on five nodes: import, a sixth node, memory, restore, and getMany from disk
  cassandra     leaderless keyspaces of a million keys against Cassandra, at W 1/R 1 and W 2/R 2
  cassandra-entities  gets and lists with partitionAt at 100,000 and two million rows, against the plain driver
  failover      from kill -9 of the leader to the next acknowledged write, 20 times
  node-memory   a node's peak memory while it rebuilds a replica, and with twenty primary keyspaces
  stall         elections during saturation while disks stall for 500 ms
  rebuild       the latency of writes on five nodes while a dead node's 1 GB is rebuilt
  restart       from kill -9 of a node with a million keys to its first strong read
  links         a link's first sync and rescan of a million keys at 70 ms, and a write after a leader restart
  simulator     virtual seconds per second of a simulated cluster under all faults
  placement     consistent hashing: lookups, balance and moves, against two npm packages
  databases     pools of dure.databases against plain pg pools: reads, writes, searches over shards
  databases-mariadb  the same on MariaDB, against mysql2
  shard-inserts what a shard's write check costs an insert
  rebalance     the longest pause of a write, and the total time, while a million rows get a second shard
  rebalance-mariadb  the same on MariaDB
  two-databases one transaction over PostgreSQL and MariaDB, against two separate commits
  start-up      the package size, its import time against pg-boss, and dure --help
  verify        the history checkers, against Porcupine where Go is installed
  all           every one of them except the summary

Options
  --only etcd|dure         measure only this store
  --in-flight 1,64         calls in flight, for speed
  --operations put,get     kinds of call, for speed and processes
  --rows speed,locks       parts of the summary: ${SUMMARY_PARTS.slice(0, 4).join(', ')},
                           ${SUMMARY_PARTS.slice(4).join(', ')} (all)
  --rows arrivals,snapshot loads of postgres-steady: ${STEADY_ROWS.join(', ')} (all)
  --rows postgres,keys     parts of workers: ${WORKER_ROWS.join(', ')} (all)
  --rows directory,puts    stores and parts of indexes: ${INDEX_STORES.join(', ')}; ${INDEX_PARTS.join(', ')} (all)
  --rounds N               rounds of each (speed, processes, partitions, watch, leases, coordination, queue, workers, postgres, postgres-steady, postgres-clients, events, rebalance, verify), kills (failover), seeds (simulator)
  --seconds N              length of a round (speed, processes, partitions, watch, leases, coordination, queue, postgres, postgres-steady, postgres-clients, events, overload), of the load (stall, postgres-soak, idle-groups), of all seeds (simulator)
  --etcd-connections N     HTTP/2 connections of etcd's client (1)
  --quick, --full          short runs to check the setup; the full lengths
  --directory PATH         where data directories go (the system's temporary directory)
  --json                   JSON on stdout instead of tables
  --output FILE            JSON in a file as well
  --baseline FILE          compare the summary with the --output file of an earlier one
  --no-write               leave the tables of docs/reference/benchmarks.md and the READMEs unchanged,
                           as --quick, --full, --etcd-connections and the other benchmarks do
  --from FILE              write those tables from the --output file of a summary

Exit codes: 1 worse than the baseline, 3 a prerequisite is missing, 64 wrong usage, 70 a benchmark failed
`

const LOAD_OPTIONS = ['only', 'in-flight', 'operations', 'rounds', 'seconds'] as const

/** The parsed and validated command line of the harness. */
export interface Options {
  readonly help: boolean
  readonly benchmarks: readonly string[]
  readonly json: boolean
  readonly output: string | undefined
  /** Whether the results replace those in the documentation. */
  readonly writesPages: boolean
  /** A saved run to write into the documentation, instead of measuring. */
  readonly from: string | undefined
  readonly directory: string | undefined
  readonly settings: Omit<Settings, 'directory' | 'progress'>
}

/** Throws with a message that says what was asked and what is possible. */
export function readOptions(args: readonly string[], known: readonly string[]): Options {
  const { values, positionals, tokens } = parseArgs({
    args: [...args],
    allowPositionals: true,
    tokens: true,
    options: {
      help: { type: 'boolean', default: false },
      only: { type: 'string' },
      'in-flight': { type: 'string' },
      operations: { type: 'string' },
      rows: { type: 'string' },
      rounds: { type: 'string' },
      seconds: { type: 'string' },
      'etcd-connections': { type: 'string', default: '1' },
      quick: { type: 'boolean', default: false },
      full: { type: 'boolean', default: false },
      directory: { type: 'string' },
      json: { type: 'boolean', default: false },
      output: { type: 'string' },
      baseline: { type: 'string' },
      'no-write': { type: 'boolean', default: false },
      from: { type: 'string' },
    },
  })
  if (values.from !== undefined && tokens.length > 1)
    throw new Error('--from measures nothing, and takes one file and no other argument')
  const named = positionals.length === 0 ? ['summary'] : positionals
  const benchmarks = named.includes('all') ? known.filter((name) => name !== 'summary') : named
  for (const name of benchmarks) oneOf('benchmark', name, known)
  const loadOption = LOAD_OPTIONS.find((name) => values[name] !== undefined)
  if (benchmarks.includes('summary') && loadOption !== undefined)
    throw new Error(
      `--${loadOption} does not apply to the summary, whose loads are fixed; name a benchmark, such as speed`,
    )
  if (!benchmarks.includes('summary') && values.baseline !== undefined)
    throw new Error(`--baseline applies only to the summary, not to ${benchmarks.join(', ')}`)
  const rows = readRows(values.rows, benchmarks)
  const options: Omit<Options, 'writesPages'> = {
    help: values.help,
    benchmarks,
    json: values.json,
    output: values.output,
    from: values.from,
    directory: values.directory,
    settings: {
      mode: values.full ? 'full' : values.quick ? 'quick' : 'normal',
      contenders:
        values.only === undefined ? ['etcd', 'dure'] : [oneOf('--only', values.only, ['etcd', 'dure'])],
      inFlight: (values['in-flight'] ?? '1,64,256,1000')
        .split(',')
        .map((text) => wholeNumber('--in-flight', text)),
      operations: (values.operations ?? 'put,get')
        .split(',')
        .map((text) => oneOf('--operations', text, ['put', 'get'])),
      rows: selected(rows, WORKER_ROWS),
      steadyRows: selected(rows, STEADY_ROWS),
      indexStores: selected(rows, INDEX_STORES),
      indexParts: selected(rows, INDEX_PARTS),
      summaryParts: selected(rows, SUMMARY_PARTS),
      baseline: values.baseline,
      rounds: values.rounds === undefined ? undefined : wholeNumber('--rounds', values.rounds),
      seconds: values.seconds === undefined ? undefined : wholeNumber('--seconds', values.seconds),
      etcdConnections: wholeNumber('--etcd-connections', values['etcd-connections']),
    },
  }
  const writesPages = benchmarks.includes('summary') && isStandard(options.settings) && !values['no-write']
  return { ...options, writesPages }
}

/** Whether the summary has its published loads. `readOptions` refuses the other options that would change them. */
export const isStandard = ({ mode, etcdConnections }: Options['settings']): boolean =>
  mode === 'normal' && etcdConnections === 1

/** Accepts the names of the chosen benchmarks, so that a name of another one does not silently select everything. */
function readRows(text: string | undefined, benchmarks: readonly string[]): readonly string[] {
  const known = new Set<string>([
    ...(benchmarks.includes('summary') ? SUMMARY_PARTS : []),
    ...(benchmarks.includes('postgres-steady') ? STEADY_ROWS : []),
    ...(benchmarks.includes('workers') ? WORKER_ROWS : []),
    ...(benchmarks.includes('indexes') ? [...INDEX_STORES, ...INDEX_PARTS] : []),
  ])
  if (text !== undefined && known.size === 0)
    throw new Error(
      `--rows applies to summary, postgres-steady, workers and indexes, not to ${benchmarks.join(', ')}`,
    )
  return text?.split(',').map((name) => oneOf('--rows', name, [...known])) ?? []
}

/** The members of `group` that are named, or all of them if none is. */
function selected<Name extends string>(names: readonly string[], group: readonly Name[]): readonly Name[] {
  const named = names.filter((name): name is Name => group.includes(name as Name))
  return named.length > 0 ? named : group
}

function oneOf<Name extends string>(what: string, found: string, known: readonly Name[]): Name {
  const name = known.find((candidate) => candidate === found)
  if (name === undefined) throw new Error(`${what} '${found}' is not known; it can be ${known.join(', ')}`)
  return name
}

function wholeNumber(option: string, text: string): number {
  const value = Number(text)
  if (!Number.isInteger(value) || value < 1 || value > 100_000) {
    throw new Error(`${option} '${text}' is not a whole number from 1 to 100,000`)
  }
  return value
}
