import { type Command, Option } from 'commander'
import { type Layout, readLayout } from '../../cluster/client/partitions/layout.ts'
import {
  beginNextMove,
  checkDrainable,
  movePartition,
  movesOf,
  placeKeys,
  setBalancing,
  setDrained,
} from '../../cluster/client/partitions/move-partitions.ts'
import { throwAfterChange } from '../../foundation/after-change.ts'
import { NODE_ID_MAX, type NodeId, nodeId } from '../../foundation/ids.ts'
import { counted } from '../../foundation/text/counted.ts'
import type { Drain } from '../../ports/cluster/node-removal.ts'
import type { Move } from '../../protocols/partitions/balance.ts'
import type { Partition } from '../../protocols/partitions/partition-map.ts'
import { replaceNodes } from '../../protocols/partitions/place-partitions.ts'
import { type CommandContext, say, writeData, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { sayWarning } from '../removal.ts'
import { untilFinished } from '../until-finished.ts'
import { type MovingCluster, partitionsOf, withMovingCluster } from './moving-cluster.ts'

const oneNode = (text: string): NodeId => nodeId(wholeNumber(1, NODE_ID_MAX)(text.trim()))
const ON = [
  '--on <nodes>',
  'target nodes, such as 3 or 3,4,5; the first becomes the leader',
  (text: string) => text.split(',').map(oneNode),
] as const

/** `dure keyspace move`, `place` and `rebalance`. */
export function addMoveCommands(keyspace: Command, context: CommandContext): void {
  keyspace
    .command('move <name>')
    .description('move a partition to other nodes, without downtime')
    .requiredOption('--partition <number>', 'the partition to move', wholeNumber(1, 1e9))
    .requiredOption(...ON)
    .action((name, { partition, on }, command) =>
      move(context, command, (cluster) => movePartition(cluster, name, partition, on)),
    )
  keyspace
    .command('place <name> <beginning>')
    .description('in a directory keyspace, give a key prefix such as acme/ its own partition on chosen nodes')
    .requiredOption(...ON)
    .action((name, beginning, { on }, command) =>
      move(context, command, (cluster) => placeKeys(cluster, name, beginning, on)),
    )
  keyspace
    .command('rebalance')
    .description('spread the replicas and leaders of all partitions evenly, one move at a time')
    .option('--plan', 'only show what would move, and why')
    .addOption(
      new Option('--auto <state>', 'turn automatic rebalancing on or off')
        .choices(['on', 'off'])
        .conflicts('plan'),
    )
    .action(({ auto }, command) =>
      auto === undefined
        ? rebalance(context, command.optsWithGlobals())
        : automate(context, auto === 'on', command.optsWithGlobals()),
    )
}

/** Registers `dure member drain`. */
export function addDrainCommand(member: Command, context: CommandContext): void {
  member
    .command('drain')
    .argument('<node>', '', oneNode)
    .description('move all partitions and keyspace replicas away from a node, which stays a member')
    .option('--undo', 'let it store partitions and keyspace replicas again')
    .action((node, { undo }, command) => (undo ? undoDrain : drain)(context, node, command.optsWithGlobals()))
}

async function move(
  context: CommandContext,
  command: Command,
  begin: (cluster: MovingCluster) => Promise<Partition>,
): Promise<void> {
  const options = command.optsWithGlobals<GlobalOptions & { on: NodeId[] }>()
  const [name] = command.args
  const { id, members } = await withMovingCluster(
    context,
    options,
    `keyspace ${command.name()}`,
    async (cluster) => {
      cluster.requireUp(options.on)
      const moved = await begin(cluster)
      // Also match the partitions that have replaced this one, because another operator may have split or moved it
      // meanwhile.
      const isIt = ({ id, parents = [] }: Partition) =>
        id === moved.id || parents.some((parent) => parent.id === moved.id)
      return partitionsOf(await cluster.arrived('move', isIt)).find(isIt)!
    },
  )
  if (options.json) return writeJson(context, { name, partition: id, leader: members[0], nodes: members })
  sayDone(
    context,
    `${name}: partition ${id} is on nodes ${members.join(', ')}, and node ${members[0]} leads it`,
  )
}

function rebalance(context: CommandContext, options: GlobalOptions & { plan?: boolean }): Promise<void> {
  let count = 0
  const show = (found: Move): Promise<void> => {
    count++
    if (options.json) return writeJson(context, found)
    const { keyspace, partition, what, from, to, reason } = found
    const why = context.styles.stdout('quiet', `(${reason})`)
    return writeData(context, `${what} ${from} → ${to}  ${keyspace}, partition ${partition}  ${why}\n`)
  }
  return withMovingCluster(context, options, 'keyspace rebalance', async (cluster) => {
    const layout = await readLayout(cluster.store, cluster.call)
    const drained = cluster.voters.filter((node) => layout.drained.includes(node))
    if (options.plan) for (const found of movesOf(layout, cluster.voters)) await show(found)
    else {
      cluster.requireUp(
        cluster.voters.filter((node) => !drained.includes(node) && !layout.health.dead.includes(node)),
      )
      const explain = throwAfterChange(
        (reason) => `stopped after ${counted(count, 'move')}: ${reason}. Repeat the command to continue`,
      )
      for (
        let found = await beginNextMove(cluster);
        found;
        found = await beginNextMove(cluster).catch(explain)
      ) {
        const { partition } = found
        await show(found)
        await cluster.arrived('move', ({ id }) => id === partition)
      }
    }
    if (options.json) return
    if (count === 0) say(context, 'no move would spread the partitions more evenly')
    else if (options.plan) say(context, 'nothing was moved: omit --plan to apply these moves')
    else sayDone(context, count === 1 ? '1 move' : `${count} moves`)
    if (layout.isBalancing) say(context, AUTOMATIC)
    if (drained.length > 0) say(context, `skipped because drained: node ${drained.join(', ')}`)
  })
}

async function automate(context: CommandContext, isOn: boolean, options: GlobalOptions): Promise<void> {
  await withMovingCluster(context, options, 'keyspace rebalance', (cluster) => setBalancing(cluster, isOn))
  if (options.json) return writeJson(context, { auto: isOn })
  sayDone(context, isOn ? AUTOMATIC : 'automatic rebalancing is off; a move in progress will finish')
}

const AUTOMATIC = 'automatic rebalancing is on; dure keyspace distribution shows what moves, and why'

async function drain(context: CommandContext, node: NodeId, options: GlobalOptions): Promise<void> {
  const { layout, handover } = await withMovingCluster(context, options, 'member drain', async (cluster) => {
    // Draining has two steps, `members.drain` and `setDrained`, and either can be refused. Check the precondition of
    // the second step first, so that a refusal comes before anything has changed.
    checkDrainable(node, cluster.voters, (await readLayout(cluster.store, cluster.call)).drained)
    const step = () => cluster.members.drain(node, { timeoutMs: options.timeoutMs })
    const started = await step()
    await setDrained(cluster, node, true).catch(
      throwAfterChange(
        (reason) =>
          `node ${node} is only partly drained: ${reason}. Repeat the command, or cancel it with dure member drain ${node} --undo`,
      ),
    )
    const handover =
      started.moving.length === 0
        ? started
        : await untilFinished<Drain>(context, 'handover', async () => {
            const result = await step()
            return result.moving.length > 0
              ? { awaited: `node ${node} to hand over its keyspaces` }
              : { result }
          })
    const isPlanned = ({ maps, drained, health }: Layout): boolean =>
      [...maps.values()].every((map) => replaceNodes(map, cluster.voters, [], drained, health) === undefined)
    return { layout: await cluster.arrived('drain', () => true, isPlanned), handover }
  })
  const kept = partitionsOf(layout).filter(({ members }) => members.includes(node)).length
  const { kept: keptKeyspaces, weakened } = handover
  if (keptKeyspaces.length > 0) context.exitCode = exitCodes.unavailable
  if (options.json)
    return writeJson(context, { node, drained: true, kept, kept_keyspaces: keptKeyspaces, weakened })
  const copies = kept === 0 ? 'and keeps none' : `but keeps replicas of ${kept}: too few other nodes are left`
  sayDone(context, `node ${node} leads no partition, ${copies}`)
  if (keptKeyspaces.length > 0) {
    const names = keptKeyspaces.join(', ')
    sayWarning(context, `node ${node} keeps replicas of ${names}: drain it again when all nodes are up`)
  }
  for (const { warning } of weakened) sayWarning(context, warning)
}

async function undoDrain(context: CommandContext, node: NodeId, options: GlobalOptions): Promise<void> {
  await withMovingCluster(context, options, 'member drain', async (cluster) => {
    await cluster.members.undoDrain(node, { timeoutMs: options.timeoutMs })
    await setDrained(cluster, node, false).catch(
      throwAfterChange(
        (reason) =>
          `node ${node} may store replicas again, but no partitions yet: ${reason}. Repeat the command`,
      ),
    )
  })
  if (options.json) return writeJson(context, { node, drained: false })
  sayDone(context, `node ${node} may store data again; dure keyspace rebalance gives it partitions`)
}

const sayDone = (context: CommandContext, text: string): void =>
  say(context, `${context.styles.stderr('good', 'done')}  ${text}`)
