import type { NodeId } from '../../../foundation/ids.ts'
import { counted, namedList } from '../../../foundation/text/counted.ts'
import { describeLag } from '../../wire/catching-up.ts'
import type {
  BackgroundWork,
  KeyspaceStatus,
  LaggingReplica,
  RebuildProgress,
  ServedCalls,
} from '../../wire/node-status.ts'

/** What `KeyspaceHealth` finds out about a keyspace of any kind. */
export interface Assessment extends Pick<KeyspaceStatus, 'name' | 'kind'> {
  readonly live: number
  /** The number of live replicas that are not among these. */
  readonly liveWithout: (lagging: readonly LaggingReplica[]) => number
  readonly configured: number
  /** Why some key is unavailable, and what to do. */
  readonly outage: string | undefined
  readonly serves: ServedCalls
  readonly rebuild?: RebuildProgress | undefined
  /** Set while replicas move, whether or not any are missing. */
  readonly rebalance?: RebuildProgress | undefined
  /** This node's hints and repairs. */
  readonly backlog?: BackgroundWork
  /** The warning if the cluster has fewer members than the keyspace has replicas, and all of them are live. */
  readonly shortage?: string | undefined
  /** The number of live nodes that may hold a replica. */
  readonly candidates: number
  /** The nodes that could hold a replica if they were live. */
  readonly absent: readonly NodeId[]
  readonly survivesZoneLoss: () => boolean
}

/** `lagging` are the keyspace's replicas that are catching up. */
export function keyspaceStatus(
  found: Assessment,
  hasZones: boolean,
  lagging: readonly LaggingReplica[],
): KeyspaceStatus {
  const { name, kind, live, configured, outage, rebalance } = found
  const current = lagging.length === 0 ? live : Math.min(live, found.liveWithout(lagging))
  const state = outage !== undefined ? 'unavailable' : current < configured ? 'under-replicated' : 'healthy'
  const rebuild = state === 'healthy' ? null : (found.rebuild ?? null)
  const background = { ...(rebuild === null && rebalance && { rebalance }), ...found.backlog }
  return {
    name,
    kind,
    state,
    replicas: Math.min(current, configured),
    configured_replicas: configured,
    rebuild,
    survives_zone_loss: hasZones ? found.survivesZoneLoss() : null,
    warning: state === 'healthy' ? null : warningOf(found, current, lagging),
    serves: found.serves,
    ...(Object.keys(background).length > 0 && { background }),
  }
}

function warningOf(
  { name, kind, live, configured, outage, rebuild, shortage, candidates, absent }: Assessment,
  current: number,
  lagging: readonly LaggingReplica[],
): string {
  const subject = kind === 'system' ? 'ordinary keyspaces, jobs, topics and sagas are' : `keyspace ${name} is`
  if (outage !== undefined) return `${subject} unavailable: ${outage}`
  const missing = absent.filter((node) => !lagging.some((each) => each.node === node))
  if (current < live || missing.length < absent.length) {
    const causes = lagging.map((each) => `node ${each.node} is catching up (${describeLag([each])})`)
    if (missing.length > 0) causes.push(adviseReturn(missing))
    const found = `${current} of ${counted(configured, 'replica')} ${current === 1 ? 'is' : 'are'} up to date`
    return `${subject} under-replicated: ${found}; ${causes.join('; ')}`
  }
  if (shortage !== undefined) return shortage
  const found = `${subject} under-replicated: ${liveReplicas(live, configured)}`
  if (rebuild !== undefined)
    return `${found}; rebuilding, ${rebuild.done} of ${rebuild.total} ${rebuild.unit} complete`
  if (candidates >= configured) return found
  if (absent.length > 0) return `${found}; ${adviseReturn(absent)}`
  return `${found}; add ${counted(configured - candidates, 'node')}`
}

/** The advice covers both causes, because a node cannot distinguish a stopped peer from a network partition. */
export const adviseReturn = (nodes: readonly NodeId[]): string =>
  `reconnect or start ${namedList('node', nodes)}`

export const liveReplicas = (live: number, all: number): string =>
  `${live} of ${counted(all, 'replica')} ${live === 1 ? 'is' : 'are'} live`
