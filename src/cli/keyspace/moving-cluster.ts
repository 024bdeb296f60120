import type { MembersClient } from '../../cluster/client/members-client.ts'
import { type Layout, readLayout } from '../../cluster/client/partitions/layout.ts'
import type { Cluster } from '../../cluster/client/partitions/move-partitions.ts'
import type { PartitionLocation } from '../../cluster/node/replication/partitions/inspection.ts'
import type { NodeStatus } from '../../cluster/wire/node-status.ts'
import { DureError } from '../../foundation/errors.ts'
import { type NodeId, nodeId } from '../../foundation/ids.ts'
import type { Partition } from '../../protocols/partitions/partition-map.ts'
import { latestStatus } from '../cluster/remote-overview.ts'
import { type CommandContext, withOperatorStore } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { untilFinished } from '../until-finished.ts'
import { withMembers } from '../with-members.ts'

/**
 * How long to wait for a partition to elect a leader, which it needs in order to move. This is far longer than a normal
 * election takes.
 */
const LEADERLESS_MS_MAX = 30_000

/** A connection to a cluster, for commands that move partitions. */
export interface MovingCluster extends Cluster {
  readonly members: MembersClient
  /** Throws `unavailable` if one of the nodes was unreachable when the command started. */
  requireUp(nodes: readonly NodeId[]): void
  /**
   * Waits until the partitions selected by `isChosen` have moved to their assigned nodes, and the layout satisfies
   * `isPlanned`. There is no overall timeout, because large partitions take long to copy. Rejects if a partition stays
   * without a leader for `LEADERLESS_MS_MAX`.
   */
  arrived(
    change: 'split' | 'move' | 'drain',
    isChosen: (partition: Partition) => boolean,
    isPlanned?: (layout: Layout) => boolean,
  ): Promise<Layout>
}

export const partitionsOf = ({ maps }: Layout): readonly Partition[] =>
  [...maps.values()].flatMap(({ partitions }) => partitions)

export function withMovingCluster<Result>(
  context: CommandContext,
  options: GlobalOptions,
  command: string,
  run: (cluster: MovingCluster) => Promise<Result>,
): Promise<Result> {
  const { timeoutMs } = options
  const call = { timeoutMs, signal: context.shell.interrupted }
  return withMembers(context, options, command, (members) =>
    withOperatorStore(context, options, command, async (store) => {
      const status = await latestStatus(context, options)
      const voters = status.members
        .filter(({ role }) => role === 'voter')
        .map(({ node_id }) => nodeId(node_id))
      const requireUp = (nodes: readonly NodeId[]): void => {
        const away = nodes.find((node) => status.unreachable.includes(node))
        if (away === undefined) return
        throw new DureError(
          'unavailable',
          `node ${away} does not answer, so nothing was moved: start it, or drain it`,
        )
      }
      const leaderlessSinceMs = new Map<number, number>()
      const isThere = async (
        { id, members: wanted }: Partition,
        notLeading: readonly number[],
      ): Promise<boolean> => {
        const { leader, nodes } = await members.partition<PartitionLocation>(id, timeoutMs)
        if (leader !== null) leaderlessSinceMs.delete(id)
        else if (!leaderlessSinceMs.has(id)) leaderlessSinceMs.set(id, performance.now())
        else if (performance.now() - leaderlessSinceMs.get(id)! > LEADERLESS_MS_MAX) {
          throw new DureError(
            'unavailable',
            `partition ${id} has had no leader for ${LEADERLESS_MS_MAX / 1_000} s, so it cannot move: start its nodes, or run dure keyspace recover`,
          )
        }
        const isLed = leader === wanted[0] || (leader !== null && notLeading.includes(wanted[0]!))
        return isLed && nodes.toSorted().join() === wanted.toSorted().join()
      }
      const arrived: MovingCluster['arrived'] = (change, isChosen, isPlanned = () => true) =>
        untilFinished<Layout>(context, change, async () => {
          const layout = await readLayout(store, call)
          const chosen = partitionsOf(layout).filter(isChosen)
          // A preferred leader can fail or become slow during the move, and is then not given the leadership.
          const { unreachable, slow = [] } = await members.status<NodeStatus>({ timeoutMs })
          const areThere = await Promise.all(chosen.map((each) => isThere(each, [...unreachable, ...slow])))
          const left = chosen.filter((_, i) => !areThere[i]).map(({ id }) => id)
          if (left.length > 0) return { awaited: `partition ${left.join(', ')}` }
          return isPlanned(layout) ? { result: layout } : { awaited: 'the leader of the cluster' }
        })
      return run({ store, members, voters: voters.toSorted((a, b) => a - b), call, requireUp, arrived })
    }),
  )
}
