import type { Command } from 'commander'
import { requireOneStore } from '../cluster/local/directory-use.ts'
import { DureError } from '../foundation/errors.ts'
import { type CommandContext, say } from './command-context.ts'
import type { AcceptedStores } from './store-advice.ts'

/** The global flags that select a store. `--engine postgres://…` has already been rewritten to `--postgres`. */
export const storeFlags = [
  'postgres',
  'server',
  'store',
  'etcd',
  'cassandra',
  'connect',
  'kafka',
  'node',
  'certificates',
  'directory',
  'base-port',
] as const
export type StoreFlag = (typeof storeFlags)[number]

/** How a command treats the global flags that select a store. A flag in neither `uses` nor `harmless` is rejected. */
interface Rule {
  readonly uses: readonly StoreFlag[]
  /** Flags that are ignored with a warning, because the command's result is correct without them. */
  readonly harmless: readonly StoreFlag[]
  /** What the command does. The error message for a rejected flag prints it after the command's name. */
  readonly does: string
  /** For each flag, the advice that the error prints when the flag is rejected (default: "omit --flag"). */
  readonly advice?: Partial<Record<StoreFlag, string>>
}

const LOCAL: readonly StoreFlag[] = ['directory', 'base-port']
const CLUSTER: readonly StoreFlag[] = [...LOCAL, 'connect', 'certificates', 'node']
const instead = (flag: string): string => `use --directory or --base-port instead of --${flag}`
const useLocal = { postgres: instead('postgres'), etcd: instead('etcd'), connect: instead('connect') }

const anyStore: Rule = {
  uses: [...CLUSTER, 'postgres', 'server', 'store', 'etcd'],
  harmless: ['kafka'],
  does: 'works on a store',
  advice: { cassandra: 'Cassandra supports only the commands for keys and keyspaces; use another store' },
}
const keys: Rule = { ...anyStore, uses: [...anyStore.uses, 'cassandra'] }
const topics: Rule = { ...anyStore, uses: [...anyStore.uses, 'kafka'] }
const allStores: Rule = {
  uses: ['server'],
  harmless: ['kafka'],
  does: 'works on all stores of openStores',
  advice: { postgres: 'name each server with --server NAME=URL instead of --postgres' },
}
const cluster: Rule = {
  uses: CLUSTER,
  harmless: ['kafka'],
  does: 'works on a Dure cluster',
  advice: {
    postgres: 'use --connect or --directory instead of --postgres',
    etcd: 'use --connect or --directory instead of --etcd',
  },
}
const local: Rule = {
  uses: LOCAL,
  harmless: ['kafka', 'certificates'],
  does: 'works only on a local cluster',
  advice: useLocal,
}
const wholeLocal: Rule = { ...local, does: 'works on all nodes of a local cluster' }
const faults: Rule = { ...wholeLocal, uses: [...LOCAL, 'certificates'] }
const traces: Rule = { ...local, uses: [...LOCAL, 'node', 'certificates'] }
/** The store-selecting flags allowed for commands that take one node of a local cluster as their argument. */
const oneNode: Rule = { ...local, uses: ['directory'], harmless: [...local.harmless, 'base-port', 'node'] }
const linkPair: Rule = {
  uses: ['certificates', 'base-port'],
  harmless: ['directory', 'connect', 'kafka'],
  does: 'works on the two clusters that its arguments name',
}
/**
 * The store-selecting flags allowed for commands that start and test their own nodes. Flags such as `--postgres` are
 * rejected instead of ignored, so that the user does not assume that the selected store was tested.
 */
const ownCluster: Rule = { uses: [], harmless: [...LOCAL, 'certificates'], does: 'runs its own nodes' }
const noStore: Rule = { uses: [], harmless: storeFlags, does: 'uses no store' }

const backup: Rule = {
  uses: [...LOCAL, 'node', 'certificates'],
  harmless: [],
  does: 'reads a Dure cluster over HTTP, or a directory',
  advice: {
    connect: '--connect names peer ports; name the HTTP addresses of its nodes instead: --http host:port,…',
    postgres: 'omit --postgres, and back up PostgreSQL with its own tools, such as pg_dump',
    etcd: 'omit --etcd, and back up etcd with its own tools, such as etcdctl snapshot save',
  },
}

function conformance({ engine }: Record<string, unknown>): Rule {
  if (engine === 'remote') {
    const advice = { etcd: 'use --engine etcd --endpoints host:port instead of --etcd' }
    return { ...cluster, uses: [...CLUSTER, 'postgres'], does: 'tests what --engine names', advice }
  }
  const advice = {
    connect: `--connect requires --engine remote: omit it to test ${engine}`,
    postgres: `--postgres and --engine ${engine} select different stores: use only one of them`,
  }
  return { uses: [], harmless: ['kafka', 'base-port'], does: 'tests what --engine names', advice }
}

type RuleOf = Rule | ((own: Record<string, unknown>, operands: readonly string[]) => Rule)

const all = (rule: Rule, names: string): Record<string, Rule> =>
  Object.fromEntries(names.split(/,\s+/).map((name) => [name, rule]))

/** Maps each command to the rule for its store-selecting flags. A test checks that every command has an entry. */
export const rules: Readonly<Record<string, RuleOf>> = {
  ...all(
    keys,
    'put, get, delete, list, query, import, export, keyspace list, keyspace copy, keyspace clear, keyspace delete',
  ),
  ...all(
    anyStore,
    `erase, watch, lock, lock list, elect, election list, audit, chaos, link list,
    blob put, blob get, blob list, blob delete, blob prune,
    user add, user change, user renew, user remove, user list, outbox resume, database pending, service list, service run,
    keyspace create, keyspace add, keyspace take, keyspace lost,
    queue list, queue pause, queue resume, queue keys, queue limit, queue run, schedule list, schedule remove,
    schedule pause, schedule resume, schedule run-now, limiter list, limiter reset, index list, index drop,
    cache delete, cache invalidate, cache clear,
    queue activity, queue history, queue clear, queue purge, queue remove, job list, job show, job cancel, job retry,
    dead-letter list, dead-letter replay, dead-letter discard, dead-letter discard-all,
    saga list, saga show, saga retry, saga retry-all, saga restart, saga purge, saga skip, saga undo,
    saga stop, saga send, saga ask, saga pause, saga resume, saga keys, saga limit`,
  ),
  ...all(
    topics,
    'topic list, topic read, topic asyncapi, topic trim, topic move, topic forget, topic remove, topic run, topic failing, topic retry, topic dead-letter, projection list, saga events',
  ),
  ...all(
    cluster,
    `member list, member add, member promote, member drain, member remove, member replace, member maintenance,
    keyspace split, keyspace move, keyspace place, keyspace rebalance, keyspace where, keyspace distribution, keyspace repair, keyspace recover`,
  ),
  ...all(allStores, 'stores status, stores move, stores rebalance, stores prune, stores reopen'),
  ...all(wholeLocal, 'down, restart, pacelc'),
  ...all(faults, 'partition, heal'),
  ...all(traces, 'trace list, trace show, service graph'),
  ...all(oneNode, 'kill, start, pause, resume'),
  ...all(linkPair, 'link create, link pause, link resume, link remove'),
  ...all(ownCluster, 'simulate, compare, guarantees, maelstrom test, maelstrom node'),
  ...all(noStore, 'certificates create, user first, role list, check, complete, init'),
  up: {
    uses: [...LOCAL, 'kafka'],
    harmless: [],
    does: 'starts a cluster on this machine, without certificates',
  },
  node: { uses: ['directory', 'certificates'], harmless: [], does: 'runs one member of a cluster' },
  status: { ...cluster, uses: [...LOCAL, 'connect', 'certificates', 'etcd'], harmless: ['kafka', 'node'] },
  recover: {
    uses: ['directory', 'node'],
    harmless: ['kafka', 'certificates', 'base-port'],
    does: 'works on the directories of stopped nodes',
  },
  dashboard: topics,
  postgres: {
    uses: [],
    harmless: ['kafka'],
    does: 'starts a server of its own',
    advice: {
      directory: 'use --data instead of --directory',
      'base-port': 'use --port instead of --base-port',
    },
  },
  migrate: ({ sql }) => (sql ? { ...noStore, uses: ['cassandra'] } : keys),
  'database status': (_own, urls) => (urls.length > 0 ? noStore : anyStore),
  backup: ({ verify, http }) => {
    if (verify) return noStore
    return http === undefined ? backup : { ...backup, uses: ['certificates'], harmless: LOCAL }
  },
  restore: {
    uses: ['base-port'],
    harmless: ['directory'],
    does: 'writes only to the store that --into names',
  },
  copy: ({ from, to }) =>
    from === undefined && to === undefined
      ? keys
      : {
          uses: ['base-port', 'certificates'],
          harmless: [],
          does: 'works on the stores that --from and --to name',
        },
  test: {
    uses: ['certificates'],
    harmless: ['base-port'],
    does: 'starts its own nodes, or tests those of --endpoints',
    advice: { postgres: 'it starts its own PostgreSQL: use --engine postgres, without an address' },
  },
  conformance,
}

export const pathOf = (command: Command): string =>
  command.parent?.parent ? `${pathOf(command.parent)} ${command.name()}` : command.name()

const programOf = (command: Command): Command => (command.parent ? programOf(command.parent) : command)

/** The store flags that a command uses with its default options. Undefined for a command that only groups others. */
export function storeFlagsUsedBy(command: Command): readonly StoreFlag[] | undefined {
  const ruleOf = rules[pathOf(command)]
  return (typeof ruleOf === 'function' ? ruleOf(command.opts(), []) : ruleOf)?.uses
}

export function storesAcceptedBy(command: Command): AcceptedStores {
  const [path, uses = []] = [pathOf(command), storeFlagsUsedBy(command)]
  const postgres = uses.includes('postgres')
  // For the other commands, --directory means a local cluster.
  const directory = path === 'backup' || (postgres && uses.includes('etcd') && path !== 'dashboard')
  return { postgres, directory }
}

/** Runs before every command. Errors: `invalid` for a flag that names a store which the command would ignore. */
export function checkStoreFlags(context: CommandContext, command: Command, args: readonly string[]): void {
  const [path, program] = [pathOf(command), programOf(command)]
  const ruleOf = rules[path]
  if (ruleOf === undefined) return
  const rule = typeof ruleOf === 'function' ? ruleOf(command.opts(), command.args) : ruleOf
  const given = storeFlags.filter((flag) => isGiven(program, flag))
  for (const flag of given) {
    if (rule.uses.includes(flag) || rule.harmless.includes(flag)) continue
    throw new DureError('invalid', `${path} ${rule.does}: ${rule.advice?.[flag] ?? `omit --${flag}`}`)
  }
  // `dure node` has its own parser, which sees only the arguments after `node`, so its flags must come there.
  if (path === 'node') return requireAfterName(given, args)
  const used = given.filter((flag) => rule.uses.includes(flag))
  const selectors = ['connect', 'etcd', 'postgres', 'cassandra', used.includes('store') ? 'store' : 'server']
  const elsewhere = used.filter((flag) => selectors.includes(flag)).toSorted()
  if (elsewhere.length > 1) {
    const names = elsewhere.map((flag) => `--${flag}`).join(' and ')
    throw new DureError('invalid', `${names} select different stores: use only one of them`)
  }
  const [other] = elsewhere
  // These two commands work on all stores, or on one.
  if (other === 'server' && rule.uses.includes('store') && path !== 'dashboard' && path !== 'migrate')
    throw new DureError('invalid', `${path} works on one store: add --store with its number`)
  if ((other === 'server' || other === 'store') && used.includes('kafka'))
    throw new DureError('invalid', 'each store of openStores keeps its own topics: omit --kafka')
  const takesCertificates = other === 'connect' || (other === 'etcd' && path === 'migrate')
  if (other !== undefined && !takesCertificates && used.includes('certificates')) {
    const found = `--certificates is for a Dure cluster, and does not secure the connection of --${other}`
    throw new DureError('invalid', `${found}: omit it`)
  }
  const warn = (flag: StoreFlag, reason: string): void => {
    // With --json, skip the warning, because stderr must contain nothing but a JSON error.
    if (program.opts().json) return
    say(context, `${context.styles.stderr('warn', 'warning')}  --${flag} is ignored: ${reason}`)
  }
  for (const flag of given) {
    if (!used.includes(flag)) warn(flag, `${path} does not need it`)
    else if (other !== undefined && LOCAL.includes(flag)) warn(flag, `--${other} selects the store`)
    else if (flag === 'certificates' && other === undefined && rule.uses.includes('connect'))
      warn(flag, 'it applies only with --connect')
  }
  // If the command can open either an embedded store or a local cluster, reject a directory that holds both. Other
  // commands, such as `down`, always mean the local cluster.
  const opensEither = (rule.uses.includes('etcd') && rule.uses.includes('postgres')) || rule === backup
  if (opensEither && other === undefined) requireOneStore(program.opts().directory)
}

const isGiven = (program: Command, flag: StoreFlag): boolean =>
  program.options.some(
    (option) => option.name() === flag && program.getOptionValueSource(option.attributeName()) === 'cli',
  )

function requireAfterName(given: readonly StoreFlag[], args: readonly string[]): void {
  const before = args.slice(0, args.indexOf('node')).map((word) => word.split('=')[0])
  const early = given.find((flag) => before.includes(`--${flag}`))
  if (early !== undefined)
    throw new DureError('invalid', `node reads only the options after its name: write dure node --${early} …`)
}
