import { type Command, InvalidArgumentError, Option } from 'commander'
import { Monitor } from '../../blocks/core/monitor.ts'
import {
  createdKeyspaces,
  createKeyspace,
  type LeaderlessOptions,
  type PrimaryOptions,
  type SplitOptions,
  settingsFrom,
  underReplicationOf,
} from '../../blocks/keyspace/create-keyspace.ts'
import { splitKeyspace } from '../../cluster/client/partitions/split-keyspace.ts'
import { DureError } from '../../foundation/errors.ts'
import type { WeakenedKeyspace } from '../../ports/key-value/node-removal.ts'
import { PARTITIONS_MAX } from '../../ports/key-value/split-settings.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import { sayWarning } from '../member/removal.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { type Cell, renderTable } from '../output/table.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { changeValue } from './change-value.ts'
import { describeGuarantee, describeSettings } from './describe-settings.ts'
import { repair, showDistribution, showPlacement } from './inspect-keyspace.ts'
import { addMoveCommands } from './move-commands.ts'
import { withMovingCluster } from './moving-cluster.ts'
import { showLost } from './show-lost.ts'

export function addKeyspaceCommands(program: Command, context: CommandContext): void {
  const keyspace = withExamples(program.command('keyspace'), [
    ['dure keyspace create features --write 1 --read 1', 'both sides of a cut network go on with it'],
    ['dure keyspace create likes --type counter', 'what both sides of a cut add counts'],
    ['dure keyspace add likes post-7 1', ''],
    ['dure keyspace create visits --copy consensus --split ring', 'all nodes share the work of its leaders'],
    ['dure keyspace split visits --partition 3', 'two partitions in place of one, while everybody goes on'],
    ['dure keyspace rebalance --plan', 'which partitions would move, and why'],
    ['dure keyspace create logs --copy primary --acknowledge 2', 'one node takes the writes, two have each'],
    ['dure put user-7 0.93 --keyspace features', ''],
    ['dure keyspace list', 'those that were created, and what each promises'],
    ['dure keyspace where features user-7', 'which nodes have the key, and which version'],
    ['dure keyspace repair features', 'compares all copies at once, and tells what differed'],
  ]).description(
    'keyspaces that are kept in a way of their own: create, split, list, where, lost, distribution, repair',
  )
  keyspace
    .command('create <name>')
    .description(
      'make a keyspace without a leader, with a primary, or split over many leaders; any other needs no command',
    )
    .addOption(
      new Option(
        '--copy <way>',
        'quorum: without a leader; primary: one node takes the writes; consensus: with a leader for each partition, as --split says',
      ).choices(['quorum', 'primary', 'consensus']),
    )
    .option(
      '--acknowledge <nodes>',
      'with a primary: nodes that have a write when it is acknowledged, or all; 2 unless given',
      (given) => (given === 'all' ? given : wholeNumber(1, 7)(given)),
    )
    .addOption(
      new Option(
        '--split <rule>',
        'by a hash of the key, by its order, by lists of beginnings, or by beginnings that you place',
      ).choices(['ring', 'range', 'list', 'directory']),
    )
    .option('--partitions <count>', 'of a ring; 8 unless given', wholeNumber(1, PARTITIONS_MAX))
    .option('--at <keys>', 'of a range: where new partitions begin, such as 2026-01,2026-07', commaList)
    .option('--list <name=beginnings>', 'of lists: one, such as asia=KR,JP; may be repeated', addList)
    .option(
      '--by <part>',
      "what lies together: --by 'until /' keeps books/1 and books/2 in one partition",
      untilPart,
    )
    .option('--copies <nodes>', 'nodes that keep each key; 3 unless given', wholeNumber(1, 7))
    .option(
      '--write <nodes>',
      'nodes that have a write on their disks when it is acknowledged; 2 unless given',
      wholeNumber(1, 7),
    )
    .option('--read <nodes>', 'nodes that answer a read; 2 unless given', wholeNumber(1, 7))
    .addOption(
      new Option(
        '--conflicts <rule>',
        'what stays of writes that did not know of each other; newest unless given',
      ).choices(['newest', 'siblings']),
    )
    .addOption(
      new Option('--type <type>', 'values that merge, whoever changes them').choices(['counter', 'set']),
    )
    .action((name, own, command) => create(context, name, own, command.optsWithGlobals()))
  for (const [what, description] of [
    ['add', 'add to a counter, below 0 after --, or an element to a set'],
    ['take', 'take an element from a set'],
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
    .description('keyspaces that were created, and what each promises')
    .action((_own, command) => list(context, command.optsWithGlobals()))
  keyspace
    .command('split <name>')
    .description('put two partitions in the place of one, while everybody goes on')
    .option('--at <key>', 'of a range: where the second one begins')
    .option('--partition <number>', 'of a ring: which one, in its middle', wholeNumber(1, 1e9))
    .action((name, own, command) => splitFurther(context, name, own, command.optsWithGlobals()))
  addMoveCommands(keyspace, context)
  keyspace
    .command('where <name> [key]')
    .description('the nodes that keep a key; with a primary, how far each copy is')
    .action((name, key, _own, command) => showPlacement(context, name, key, command.optsWithGlobals()))
  keyspace
    .command('lost <name>')
    .description('writes that a primary had acknowledged alone, and that its successor did not have')
    .action((name, _own, command) => showLost(context, name, command.optsWithGlobals()))
  keyspace
    .command('distribution <name>')
    .description('how much each node or partition has')
    .action((name, _own, command) => showDistribution(context, name, command.optsWithGlobals()))
  keyspace
    .command('repair <name>')
    .description('compare all copies and bring the newest everywhere; the nodes do it by themselves, too')
    .action((name, _own, command) => repair(context, name, command.optsWithGlobals()))
}

async function splitFurther(
  context: CommandContext,
  name: string,
  { at, partition }: { readonly at?: string; readonly partition?: number },
  options: GlobalOptions,
): Promise<void> {
  if ((at === undefined) === (partition === undefined)) {
    refuse('it is not said where to split', 'give --at with a key of a range, or --partition of a ring')
  }
  const cut = at === undefined ? { partition: partition! } : { at }
  const split = await withMovingCluster(
    context,
    options,
    'keyspace split',
    async ({ store, call, arrived }) => {
      const decided = await splitKeyspace(store, name, cut, call)
      await arrived(({ id }) => decided.into.includes(id))
      return decided
    },
  )
  if (options.json) return writeJson(context, { name, ...split })
  const into = split.into.join(' and ')
  say(
    context,
    `${context.styles.stderr('good', 'done')}  ${name}: partitions ${into} take the place of ${split.partition}`,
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
  const settings = settingsFrom(given)
  const { timeoutMs } = options
  const weakened = await withStore(context, options, 'keyspace create', (store) =>
    // The command prints the warning itself.
    createKeyspace({ store, runtime: nodeTime, monitor: new Monitor(undefined) }, name, settings, {
      timeoutMs,
    }),
  )
  if (options.json) await writeJson(context, { name, ...settings, ...weakenedFields(weakened) })
  else
    say(
      context,
      `${context.styles.stderr('good', 'done')}  ${name}: ${describeGuarantee(settings, weakened)}`,
    )
  if (weakened !== undefined) sayWarning(context, weakened.warning)
}

const weakenedFields = (weakened: WeakenedKeyspace | undefined) =>
  weakened && { replicas: weakened.replicas, warning: weakened.warning }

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
    refuse('--copy consensus was given without --split', 'any keyspace that you do not create has one leader')
  }
  const [other] = Object.keys(split)
  if (other === 'acknowledge') {
    refuse(
      '--acknowledge is for a keyspace with a primary',
      'add --copy primary, or use --write for a quorum keyspace',
    )
  }
  if (other !== undefined) refuse(`--${other} was given without --split`, 'say how the keyspace is split')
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

async function list(context: CommandContext, options: GlobalOptions): Promise<void> {
  const { timeoutMs } = options
  const found = await withStore(context, options, 'keyspace list', async (store) => {
    const made = await createdKeyspaces(store, { timeoutMs, consistency: 'eventual' })
    return Promise.all(
      [...made].map(async ([name, settings]) => ({
        name,
        settings,
        weakened: await underReplicationOf(store, name, settings, { timeoutMs }),
      })),
    )
  })
  if (options.json) {
    for (const { name, settings, weakened } of found)
      await writeJson(context, { name, ...settings, ...weakenedFields(weakened) })
    return
  }
  if (found.length === 0)
    return say(context, 'every keyspace has one leader: dure keyspace create makes one without, or with many')
  const columns = [
    { title: 'KEYSPACE', align: 'left' },
    { title: 'KEPT', align: 'left' },
    { title: 'PROMISE', align: 'left' },
  ] as const
  const rows = found.map(({ name, settings, weakened }): Cell[] => [
    { text: name },
    { text: describeSettings(settings) },
    { text: describeGuarantee(settings, weakened), ...(weakened && { tone: 'warn' }) },
  ])
  await writeData(context, renderTable(columns, rows, context.styles.stdout))
  for (const { weakened } of found) if (weakened !== undefined) sayWarning(context, weakened.warning)
}

const commaList = (text: string): string[] => text.split(',').map((part) => part.trim())

/** For commander: one more list. */
function addList(text: string, before: Readonly<Record<string, readonly string[]>> = {}) {
  const [, name, beginnings] = /^([^=]+)=(.+)$/.exec(text) ?? []
  if (name === undefined || beginnings === undefined)
    throw new InvalidArgumentError('Use name=beginning,beginning.')
  return { ...before, [name]: commaList(beginnings) }
}

/** For commander: the one character of `until /`. */
function untilPart(text: string): string {
  const [, character] = /^until (\S)$/.exec(text) ?? []
  if (character === undefined)
    throw new InvalidArgumentError("Use 'until' and one character, such as 'until /'.")
  return character
}
