import { storeFormatIn } from '../../cluster/client/store-format-in.ts'
import { byNode, describePlaces, isOnlyCatchingUp } from '../../cluster/wire/catching-up.ts'
import { keyspacesOf, type LaggingReplica, type NodeStatus } from '../../cluster/wire/node-status.ts'
import { namedList } from '../../foundation/text/counted.ts'
import { formatError, isCurrentFormat } from '../../ports/key-value/store-format.ts'
import type { Cell } from '../../terminal/table.ts'

/** The lines of `dure status` about self-healing and keyspaces. The worst come last, nearest to the prompt. */
export function healthNotices(status: NodeStatus, lagging: readonly LaggingReplica[]): Cell[] {
  const warnings = status.members
    .filter(({ dead }) => dead)
    .map(({ node_id: node, down }) =>
      down
        ? `node ${node} was declared dead: start it again, or run dure member remove ${node}`
        : `node ${node} was declared dead and responds again: it gets replicas once it has stayed up`,
    )
  if (status.maintenance)
    warnings.push('maintenance is on, so no rebuild starts: end it with dure member maintenance off')
  warnings.push(...zoneWarnings(status))
  const outages = formatNotices(status)
  for (const [node, replicas] of byNode(lagging)) {
    const advice = 'stop no other node until dure status --strict succeeds'
    warnings.push(`node ${node} is catching up in ${describePlaces(replicas)}: ${advice}`)
  }
  for (const keyspace of keyspacesOf(status)) {
    const { state, warning } = keyspace
    if (warning === null || isOnlyCatchingUp(keyspace, lagging)) continue
    if (state === 'unavailable') outages.push(warning)
    else warnings.push(warning)
  }
  return [
    ...warnings.map((text): Cell => ({ text, tone: 'warn' })),
    ...outages.map((text): Cell => ({ text, tone: 'bad' })),
  ]
}

function formatNotices(status: NodeStatus): string[] {
  const stored = storeFormatIn(status)
  // A node of the previous release reports no format, and a new node does not know it yet.
  const isKnown =
    status.store_format !== undefined && status.protocol_version >= status.protocol_version_max - 1
  if (!isKnown || isCurrentFormat(stored)) return []
  const first =
    status.protocol_version < status.protocol_version_max
      ? 'not every member is upgraded yet; after that, '
      : ''
  return [`${first}${formatError('the store', stored).message}`]
}

function zoneWarnings({ members, system_group, keyspaces = [] }: NodeStatus): string[] {
  const warnings: string[] = []
  const unzoned = members.filter(({ zone }) => !zone).map(({ node_id }) => node_id)
  if (unzoned.length > 0 && unzoned.length < members.length)
    warnings.push(
      `no --zone is set on ${namedList('node', unzoned)}: such a node counts as a zone of its own`,
    )
  if (system_group.survives_zone_loss === false)
    warnings.push(
      'the cluster would not survive the loss of a zone: keep fewer than half of the voters in each zone',
    )
  const exposed = keyspaces.filter((each) => each.survives_zone_loss === false).map(({ name }) => name)
  if (exposed.length > 0)
    warnings.push(
      `${namedList('keyspace', exposed)} would not survive the loss of a zone: the other zones hold no quorum`,
    )
  return warnings
}
