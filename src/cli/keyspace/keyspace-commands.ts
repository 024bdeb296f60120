import { type Command, InvalidArgumentError, Option } from 'commander'
import { Monitor } from '../../blocks/core/monitor.ts'
import {
  createKeyspace,
  type LeaderlessOptions,
  type PrimaryOptions,
  type SplitOptions,
  settingsFrom,
  withStoredQuorums,
} from '../../blocks/keyspace/create-keyspace.ts'
import { isSplitDone, splitKeyspace } from '../../cluster/client/partitions/split-keyspace.ts'
import { DureError } from '../../foundation/errors.ts'
import { PARTITIONS_MAX } from '../../ports/cluster/split-settings.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { type CommandContext, say, withOperatorStore, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { sayWarning } from '../removal.ts'
import { changeValue } from './change-value.ts'
import { addCopyKeyspaceCommand } from './copy-keyspace.ts'
import { describeGuarantee, weakenedFields } from './describe-settings.ts'
import { repair, SCAN_MS_MAX, showDistribution, showPlacement } from './inspect-keyspace.ts'
import { listKeyspaces } from './list-keyspaces.ts'
import { addMoveCommands } from './move-commands.ts'
import { withMovingCluster } from './moving-cluster.ts'
import { addRecoverCommand } from './recover-command.ts'
import { addRemoveCommands } from './remove-commands.ts'
import { showLost } from './show-lost.ts'

export function addKeyspaceCommands(program: Command, context: CommandContext): void {
  const keyspace = withExamples(program.command('keyspace'), [
    ['dure keyspace create features --write 1 --read 1', 'leaderless: available during a network partition'],
    ['dure keyspace create likes --type counter', 'a counter that merges concurrent additions'],
    ['dure keyspace add likes post-7 1', ''],
    ['dure keyspace create visits --copy consensus --split ring', 'sharded by consistent hashing'],
    ['dure keyspace split visits --partition 3', 'split a partition online'],
    ['dure keyspace rebalance --plan', 'show which partitions would move, and why'],
    ['dure keyspace create logs --copy primary --acknowledge 2', 'primary-replica replication'],
    ['dure put user-7 0.93 --keyspace features', ''],
    ['dure keyspace list', 'show settings and guarantees'],
    ['dure keyspace where features user-7', 'show the replicas of a key'],
    ['dure keyspace repair features', 'run anti-entropy now'],
    ['dure keyspace copy carts --to cassandra://10.0.0.5:9042/shop', 'copy into Cassandra, and verify'],
    ['dure keyspace delete features', 'delete its keys and settings, after confirmation'],
  ]).description('create, shard, repair and delete keyspaces')
  keyspace
    .command('create <name>')
    .description(
      'create a leaderless, primary-replica or sharded keyspace; ordinary keyspaces need no command',
    )
    .addOption(
      new Option(
        '--copy <way>',
        'replication: quorum (leaderless), primary (primary-replica) or consensus (one Raft group per partition; needs --split)',
      ).choices(['quorum', 'primary', 'consensus']),
    )
    .option(
      '--acknowledge <nodes>',
      'with --copy primary: nodes that must acknowledge a write, or "all" (default: 2)',
      (given) => (given === 'all' ? given : wholeNumber(1, 7)(given)),
    )
    .addOption(
      new Option(
        '--split <rule>',
        'sharding: ring (hash of the key), range (key order), list (lists of prefixes) or directory (prefixes that you place)',
      ).choices(['ring', 'range', 'list', 'directory']),
    )
    .option(
      '--partitions <count>',
      'with --split ring: number of partitions (default: 8)',
      wholeNumber(1, PARTITIONS_MAX),
    )
    .option('--at <keys>', 'with --split range: the boundary keys, such as 2026-01,2026-07', commaList)
    .option(
      '--list <name=beginnings>',
      'with --split list: a named list of prefixes, such as asia=KR,JP; may be repeated',
      addList,
    )
    .option(
      '--by <part>',
      "partition key: --by 'until /' keeps books/1 and books/2 in one partition",
      untilPart,
    )
    .option('--copies <nodes>', 'number of replicas of each key (default: 3)', wholeNumber(1, 7))
    .option(
      '--write <nodes>',
      'write quorum: replicas that must store a write before it is acknowledged (default: a majority)',
      wholeNumber(1, 7),
    )
    .option(
      '--read <nodes>',
      'read quorum: replicas that must respond to a read (default: a majority)',
      wholeNumber(1, 7),
    )
    .addOption(
      new Option('--conflicts <rule>', 'how concurrent writes are resolved; newest by default').choices([
        'newest',
        'siblings',
      ]),
    )
    .addOption(
      new Option('--type <type>', 'store CRDTs, which merge concurrent changes').choices(['counter', 'set']),
    )
    .action((name, own, command) => create(context, name, own, command.optsWithGlobals()))
  for (const [what, description] of [
    ['add', 'add to a counter (put -- before a negative amount), or add an element to a set'],
    ['take', 'remove an element from a set'],
  ] as const) {
    keyspace
      .command(`${what} <name> <key> <value>`)
      .description(description)
      .action((name, key, given, _own, command) =>
        changeValue(context, what, { name, key, given }, command.optsWithGlobals()),
      )
  }
  keyspace
    .command('list')
    .description('list the keyspaces that have keys or were created, with their settings and guarantees')
    .action((_own, command) => listKeyspaces(context, command.optsWithGlobals()))
  keyspace
    .command('split <name>')
    .description('split a partition in two, without downtime')
    .option('--at <key>', 'for a range keyspace: the first key of the second partition')
    .option(
      '--partition <number>',
      'for a ring keyspace: the partition to split in half',
      wholeNumber(1, 1e9),
    )
    .action((name, own, command) => splitFurther(context, name, own, command.optsWithGlobals()))
  addMoveCommands(keyspace, context)
  addCopyKeyspaceCommand(keyspace, context)
  addRemoveCommands(keyspace, context)
  addRecoverCommand(keyspace, context)
  keyspace
    .command('where <name> [key]')
    .description('show the replicas of a key, or the replication lag of a primary-replica keyspace')
    .action((name, key, _own, command) => showPlacement(context, name, key, command.optsWithGlobals()))
  keyspace
    .command('lost <name>')
    .description('list acknowledged writes that were lost in a failover, recovery or removal')
    .action((name, _own, command) => showLost(context, name, command.optsWithGlobals()))
  keyspace
    .command('distribution <name>')
    .description('show the keys and bytes on each node or partition')
    .action((name, _own, command) => {
      const isDefault = command.getOptionValueSourceWithGlobals('timeoutMs') === 'default'
      return showDistribution(context, name, {
        ...command.optsWithGlobals(),
        ...(isDefault && { timeoutMs: SCAN_MS_MAX }),
      })
    })
  keyspace
    .command('repair <name>')
    .description('compare all replicas and repair stale ones; the nodes also do this in the background')
    .action((name, _own, command) => repair(context, name, command.optsWithGlobals()))
}

async function splitFurther(
  context: CommandContext,
  name: string,
  { at, partition }: { readonly at?: string; readonly partition?: number },
  options: GlobalOptions,
): Promise<void> {
  if ((at === undefined) === (partition === undefined)) {
    refuse('split needs exactly one split point', 'give --at for a range keyspace, or --partition for a ring')
  }
  const cut = at === undefined ? { partition: partition! } : { at }
  const split = await withMovingCluster(
    context,
    options,
    'keyspace split',
    async ({ store, call, arrived }) => {
      const decided = await splitKeyspace(store, name, cut, call)
      await arrived(
        'split',
        ({ id }) => decided.into.includes(id),
        (layout) => isSplitDone(layout, name, decided),
      )
      return decided
    },
  )
  if (options.json) return writeJson(context, { name, ...split })
  const into = split.into.join(' and ')
  say(
    context,
    `${context.styles.stderr('good', 'done')}  ${name}: partitions ${into} replace partition ${split.partition}`,
  )
}

interface CreateOptions extends Omit<LeaderlessOptions, 'copy'>, Partial<SplitOptions> {
  readonly copy?: 'quorum' | 'primary' | 'consensus'
  readonly acknowledge?: PrimaryOptions['acknowledge']
  readonly list?: Readonly<Record<string, readonly string[]>>
  readonly by?: string
}

async function create(
  context: CommandContext,
  name: string,
  own: CreateOptions,
  options: GlobalOptions,
): Promise<void> {
  const { copy, split } = own
  const withPrimary = copy === 'primary' ? ({ ...own, copy } as PrimaryOptions) : undefined
  const given = withPrimary ?? (split === undefined ? leaderlessOptions(own) : splitOptions(own, split))
  // Invalid options are reported without a connection.
  settingsFrom(given)
  const call = { timeoutMs: options.timeoutMs }
  const { settings, weakened } = await withOperatorStore(
    context,
    options,
    'keyspace create',
    async (store) => {
      const settings = await withStoredQuorums(store, name, given, call)
      // Pass a silent monitor. It would otherwise warn about too few replicas, which this command reports itself below.
      const silent = { store, runtime: nodeTime, monitor: new Monitor(undefined) }
      return { settings, weakened: await createKeyspace(silent, name, settings, call) }
    },
  )
  if (options.json) await writeJson(context, { name, ...settings, ...weakenedFields(weakened) })
  else
    say(
      context,
      `${context.styles.stderr('good', 'done')}  ${name}: ${describeGuarantee(settings, weakened)}`,
    )
  if (weakened !== undefined) sayWarning(context, weakened.warning)
}

function leaderlessOptions({
  copy,
  copies,
  write,
  read,
  conflicts,
  type,
  ...split
}: CreateOptions): LeaderlessOptions {
  if (copy === 'consensus') {
    refuse(
      '--copy consensus was given without --split',
      'add --split; a keyspace with a single leader needs no command',
    )
  }
  const [other] = Object.keys(split)
  if (other === 'acknowledge') {
    refuse(
      '--acknowledge is for a keyspace with a primary',
      'add --copy primary, or use --write for a quorum keyspace',
    )
  }
  if (other !== undefined)
    refuse(`--${other} was given without --split`, 'add --split ring, range, list or directory')
  if ([copy, write, read, conflicts, type].every((flag) => flag === undefined)) {
    refuse(
      'the kind of keyspace is missing',
      'add --copy quorum (leaderless, without transactions or strong reads), --copy primary or --split. An ordinary keyspace needs no command',
    )
  }
  return {
    ...(copies !== undefined && { copies }),
    ...(write !== undefined && { write }),
    ...(read !== undefined && { read }),
    ...(conflicts !== undefined && { conflicts }),
    ...(type !== undefined && { type }),
  }
}

function splitOptions(own: CreateOptions, split: SplitOptions['split']): SplitOptions {
  const { copy, partitions, at, list, by, split: _, ...leaderless } = own
  const [other] = copy === 'quorum' ? ['copy quorum'] : Object.keys(leaderless)
  if (other !== undefined) {
    const kinds = {
      acknowledge: 'keyspaces with a primary',
      copies: 'keyspaces without a leader or with a primary',
    }
    refuse(
      `--${other} was given with --split`,
      `it is for ${kinds[other as keyof typeof kinds] ?? 'keyspaces without a leader'}`,
    )
  }
  return {
    split,
    ...(partitions !== undefined && { partitions }),
    ...(at !== undefined && { at }),
    ...(list !== undefined && { lists: list }),
    ...(by !== undefined && { until: by }),
  }
}

function refuse(found: string, advice: string): never {
  throw new DureError('invalid', `${found}: ${advice}`)
}

const commaList = (text: string): string[] => text.split(',').map((part) => part.trim())

/** Commander parser for the repeatable `--list` option. */
function addList(text: string, before: Readonly<Record<string, readonly string[]>> = {}) {
  const [, name, beginnings] = /^([^=]+)=(.+)$/.exec(text) ?? []
  if (name === undefined || beginnings === undefined)
    throw new InvalidArgumentError('Use name=prefix,prefix.')
  return { ...before, [name]: commaList(beginnings) }
}

/** Commander parser for an option value such as `until /`. Returns the delimiter character. */
function untilPart(text: string): string {
  const [, character] = /^until (\S)$/.exec(text) ?? []
  if (character === undefined)
    throw new InvalidArgumentError("Use 'until' and one character, such as 'until /'.")
  return character
}
