import {
  catchingUpOf,
  formatBehind,
  STALLED_SECONDS,
  SYSTEM_KEYSPACE,
} from '../../cluster/wire/catching-up.ts'
import {
  authoritativeStatus,
  type BackgroundWork,
  type LaggingReplica,
  type NodeStatus,
  type RebuildProgress,
} from '../../cluster/wire/node-status.ts'
import { counted } from '../../foundation/text/counted.ts'
import { formatBytes } from '../../terminal/format.ts'
import type { Cell, Column } from '../../terminal/table.ts'

export const backgroundColumns: readonly Column[] = [
  { title: 'KEYSPACE', align: 'left' },
  { title: 'TASK', align: 'left' },
  { title: 'NODE', align: 'left' },
  { title: 'DONE', align: 'right' },
  { title: 'REMAINING', align: 'left' },
]

const none: Cell = { text: '–', tone: 'quiet' }

/** The replicas that are catching up, and then the other work of each keyspace. Empty for an idle cluster. */
export const backgroundRows = (statuses: readonly NodeStatus[]): Cell[][] => [
  ...catchingUpOf(statuses).map(catchUpRow),
  ...keyspaceRows(statuses),
]

function catchUpRow(replica: LaggingReplica): Cell[] {
  const { node, keyspace, behind, unit, partitions, snapshot_bytes, stalled_seconds } = replica
  const done: Cell =
    stalled_seconds >= STALLED_SECONDS
      ? { text: 'stalled', tone: 'bad' }
      : snapshot_bytes === undefined
        ? none
        : { text: formatBytes(snapshot_bytes) }
  const where = partitions === undefined ? '' : ` in ${counted(partitions.length, 'partition')}`
  return [
    { text: keyspace === SYSTEM_KEYSPACE ? '(main log)' : keyspace },
    { text: snapshot_bytes === undefined ? 'catch-up' : 'snapshot' },
    { text: String(node) },
    done,
    behind === null ? { text: 'not known yet', tone: 'quiet' } : { text: formatBehind(behind, unit) + where },
  ]
}

/** The rebalance of each keyspace, followed by the repairs and handoffs of its nodes. */
const keyspaceRows = (statuses: readonly NodeStatus[]): Cell[][] =>
  (authoritativeStatus(statuses)?.keyspaces ?? []).flatMap(({ name, background }) =>
    [
      ...(background?.rebalance ? [rebalanceRow(background.rebalance)] : []),
      ...statuses.flatMap(({ node_id, keyspaces }) =>
        rowsOfNode(
          { text: String(node_id) },
          keyspaces?.find((each) => each.name === name)?.background ?? {},
        ),
      ),
    ].map((row) => [{ text: name }, ...row]),
  )

function rebalanceRow({ done, total, unit }: RebuildProgress): Cell[] {
  const task = [{ text: 'rebalance' }, none]
  if (unit === 'steps') return [...task, { text: `${Math.floor((100 * done) / total)}%` }, none]
  // A percentage would mislead, because `done` includes those that never had to move.
  return [...task, none, { text: counted(total - done, unit === 'partitions' ? 'partition' : 'replica') }]
}

function rowsOfNode(node: Cell, { hints, handoff_percent, repair_percent }: BackgroundWork): Cell[][] {
  const rows: Cell[][] = []
  if (repair_percent !== undefined)
    rows.push([{ text: 'repair' }, node, { text: `${repair_percent}%` }, none])
  if (hints !== undefined) {
    const done: Cell =
      handoff_percent === undefined ? { text: 'waiting', tone: 'warn' } : { text: `${handoff_percent}%` }
    rows.push([{ text: 'handoff' }, node, done, { text: counted(hints, 'key') }])
  }
  return rows
}
