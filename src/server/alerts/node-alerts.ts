import { countFailedJobs } from '../../blocks/queue/inspect.ts'
import { type NodeStatus, warningId } from '../../cluster/wire/node-status.ts'
import type { Trouble } from '../../foundation/trouble.ts'
import { blockMetrics, LOCAL_READ } from '../../metrics/block-metrics.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { warningKinds } from './warning-kinds.ts'

const POLL_MS = 5_000
/** A problem must last this long before it is reported, so that elections and restarts cause no alerts. */
const DURATION_MS_MIN = 15_000
const NEVER = Number.POSITIVE_INFINITY
/** After counting dead letters, the node waits this many times as long as the count took, to limit the load. */
const PAUSE_FACTOR = 100
const PAUSE_MS_MAX = 60_000
/**
 * How often dead letters are recounted while the store is unchanged. The recount corrects an earlier count that missed
 * dead letters because its reads failed.
 */
const RECOUNT_MS = 300_000

export type WatchedStatus = Pick<
  NodeStatus,
  | 'state'
  | 'leader_id'
  | 'applied_index'
  | 'unreachable'
  | 'copies_differ'
  | 'disk_hung'
  | 'not_admitted'
  | 'partitions'
  | 'members'
  | 'keyspaces'
  | 'warnings'
  | 'node_id'
>

export const clusterTrouble = (
  node: { readonly nodeId: number; readonly clusterId: string },
  text: string,
): Trouble => ({
  kind: 'cluster',
  where: `node ${node.nodeId} of ${node.clusterId}`,
  error: text,
})

interface Condition {
  readonly begun: string
  readonly ended: string
  readonly afterMs: number
  /** Whether only the leader can tell that it has ended. */
  readonly needsLeader?: boolean
}

/** Alerts on cluster problems: once when a problem has persisted, and once when it is resolved. */
export class NodeAlerts {
  readonly #status: () => WatchedStatus
  readonly #store: KeyValueStore
  readonly #isMigrated: () => boolean
  readonly #notify: (update: string) => void
  readonly #conditions = new Map<string, Condition & { readonly sinceMs: number; isTold: boolean }>()
  /** The dead-letter count of each queue and consumer group at the last poll. */
  #deadLetters: ReadonlyMap<string, number> = new Map()
  /**
   * `index` (the Raft applied index) and `atMs` record when dead letters were last counted. `restsUntilMs` is the
   * earliest time for the next count.
   */
  #counted = { index: -1, atMs: 0, restsUntilMs: 0 }
  #timer: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(
    status: () => WatchedStatus,
    store: KeyValueStore,
    tell: (update: string) => void,
    isMigrated = () => true,
  ) {
    this.#isMigrated = isMigrated
    this.#status = status
    this.#store = store
    this.#notify = tell
  }

  start(): void {
    if (this.#isClosed) return
    this.#timer = setTimeout(
      () => void this.poll(performance.now()).then(() => this.start()),
      POLL_MS,
    ).unref()
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
  }

  async poll(nowMs: number): Promise<void> {
    const status = this.#status()
    const isLeading = status.state === 'leader'
    const holding = conditionsOf(status)
    for (const [name, { isTold, ended, needsLeader }] of this.#conditions) {
      if (holding.has(name)) continue
      this.#conditions.delete(name)
      if (isTold && (isLeading || !needsLeader)) this.#notify(ended)
    }
    for (const [name, condition] of holding) {
      const known = this.#conditions.get(name) ?? { ...condition, sinceMs: nowMs, isTold: false }
      this.#conditions.set(name, known)
      if (known.isTold || nowMs - known.sinceMs < condition.afterMs) continue
      known.isTold = true
      this.#notify(condition.begun)
    }
    const { index, atMs, restsUntilMs } = this.#counted
    const isKnown = status.applied_index === index && nowMs - atMs < RECOUNT_MS
    if (!isLeading || isKnown || nowMs < restsUntilMs || !this.#isMigrated()) return
    const beganMs = performance.now()
    await this.#pollDeadLetters()
    const restMs = Math.min(PAUSE_MS_MAX, PAUSE_FACTOR * (performance.now() - beganMs))
    this.#counted = { index: status.applied_index, atMs: nowMs, restsUntilMs: nowMs + restMs }
  }

  async #pollDeadLetters(): Promise<void> {
    const deadLetters = new Map<string, number>()
    const note = (where: string, name: unknown, count: number): void => {
      deadLetters.set(where, count)
      if (count > (this.#deadLetters.get(where) ?? 0))
        this.#notify(`${where} has dead letters: see dure dead-letter list ${name}`)
    }
    try {
      for await (const { name, failed } of countFailedJobs(this.#store, LOCAL_READ))
        note(`queue ${name}`, name, failed)
    } catch {
      // The node cannot read its store yet. The next poll compares with the last complete one.
      return
    }
    const metrics = await blockMetrics({ store: this.#store, runtime: nodeTime }, { only: ['topics'] })
    for (const { name, value, labels: { group, topic } = {} } of metrics) {
      if (name === 'dure_group_dead_letters') note(`group ${group} of topic ${topic}`, group, value)
    }
    this.#deadLetters = deadLetters
  }
}

function conditionsOf(status: WatchedStatus): ReadonlyMap<string, Condition> {
  const found = new Map<string, Condition>()
  // `ended` identifies a condition, because `begun` may contain counts that change while it lasts.
  const add = (begun: string, ended: string, afterMs: number) => found.set(ended, { begun, ended, afterMs })
  // A node whose disk hangs hears no leader, which says nothing about the majority.
  if (status.disk_hung)
    add('the disk hangs: repair it, or replace this node', 'the disk works again', DURATION_MS_MIN)
  else if (status.leader_id === null) {
    add(
      `no leader is known: ${status.not_admitted ?? 'a majority of the nodes is down or unreachable'}`,
      'there is a leader again',
      DURATION_MS_MIN,
    )
  }
  if (!status.disk_hung && status.partitions?.without_leader.length) {
    // The alert of a missing leader, or the leader's alert of an unavailable keyspace, already covers these.
    const isCovered =
      status.leader_id === null ||
      status.keyspaces?.some(({ kind, state }) => kind === 'split' && state === 'unavailable')
    const afterMs = isCovered ? NEVER : DURATION_MS_MIN
    add('partitions have lost their majority', 'all partitions have a leader again', afterMs)
  }
  if (status.copies_differ) {
    add('replicas have diverged, and no majority agrees: back up each node', 'the replicas agree again', 0)
  }
  // Only the leader alerts about members and keyspaces, because otherwise every node would send the same alert.
  const afterMs = status.state === 'leader' ? DURATION_MS_MIN : NEVER
  const down = status.members.filter(({ down }) => down).map(({ node_id }) => node_id)
  for (const node of [...status.unreachable, ...down])
    add(`node ${node} is unreachable`, `node ${node} is no longer missing`, afterMs)
  for (const { node_id: node, dead } of status.members)
    if (dead) add(`node ${node} was declared dead`, `node ${node} is no longer counted as dead`, afterMs)
  for (const { name, state, warning } of status.keyspaces ?? []) {
    if (warning === null) continue
    const isUnavailable = state === 'unavailable'
    if (isUnavailable) add(warning, `keyspace ${name} is no longer unavailable`, afterMs)
    // An outage does not end the under-replication, but needs no second alert.
    add(warning, `keyspace ${name} is no longer under-replicated`, isUnavailable ? NEVER : afterMs)
  }
  for (const warning of status.warnings ?? []) {
    // Each node counts elections independently, and such a cluster may have no leader to send the alert.
    const needsLeader = warning.node !== status.node_id && warning.kind !== 'frequent-elections'
    const afterMs = needsLeader && status.state !== 'leader' ? NEVER : 0
    for (const [kind, { ended, worsensTo }] of Object.entries(warningKinds)) {
      // The milder kind has not ended, but needs no alert of its own.
      if (kind !== warning.kind && worsensTo !== warning.kind) continue
      const condition = { begun: warning.message, ended: ended(warning), needsLeader }
      found.set(warningId({ ...warning, kind }), {
        ...condition,
        afterMs: kind === warning.kind ? afterMs : NEVER,
      })
    }
  }
  return found
}
