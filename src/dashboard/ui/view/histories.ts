import type {
  DashboardState,
  NodeUpdate,
  ProcessState,
  ProcessStateChange,
} from '../../../server/observer/dashboard-state.ts'
import type {
  BlockStatistics,
  SecondStatistics,
  StateChange,
} from '../../../server/timeline/timeline-json.ts'
import type { TimeRange } from '../common/scale.ts'

/** How long history is kept. It equals the retention of a node's timeline. */
export const KEPT_MS = 15 * 60_000
/** How long a node's per-second statistics sample remains valid if no newer sample arrives. */
const STATISTICS_HOLD_MS = 3_000

export interface NodeHistory {
  readonly node: number
  readonly http: string
  readonly lives: readonly ProcessStateChange[]
  readonly states: readonly StateChange[]
  readonly seconds: readonly SecondStatistics[]
  readonly blocks: readonly BlockStatistics[]
  readonly status: NodeUpdate['status']
  /** The elections of the whole cluster, in order. */
  readonly elections: readonly Election[]
}

/** The first time at which any node knew a leader of this term. */
interface Election {
  readonly at_ms: number
  readonly term: number
}

/** One node at one moment. */
export interface NodeMoment {
  readonly node: number
  readonly life: ProcessState
  /** When the process entered its current state. */
  readonly sinceMs: number
  readonly ending: string | undefined
  /** The node's last known Raft state. */
  readonly state: StateChange | undefined
  /** Whether a later term than that of `state` has a leader. */
  readonly isSuperseded: boolean
  readonly statistics: SecondStatistics | undefined
}

/**
 * Merges an update into the histories, and drops members that have left. Data in the range `shown` is kept even after
 * it expires.
 */
export function applyState(
  histories: readonly NodeHistory[],
  dashboardState: DashboardState,
  shown?: TimeRange,
): NodeHistory[] {
  const from = dashboardState.now_ms - KEPT_MS
  const merged = dashboardState.nodes
    .map((update) => {
      const known = histories.find(({ node }) => node === update.node)
      return {
        ...update,
        lives: kept([...(known?.lives ?? []), ...update.lives], from, shown),
        states: kept([...(known?.states ?? []), ...update.states], from, shown),
        seconds: kept([...(known?.seconds ?? []), ...update.seconds], from, shown),
        blocks: kept([...(known?.blocks ?? []), ...update.blocks], from, shown),
      }
    })
    .toSorted((a, b) => a.node - b.node)
  const elections = electionsOf(merged.flatMap(({ states }) => states))
  return merged.map((history) => ({ ...history, elections }))
}

function electionsOf(states: readonly StateChange[]): Election[] {
  const elections: Election[] = []
  for (const { at_ms, term, leader_id } of states.toSorted((a, b) => a.at_ms - b.at_ms)) {
    if (leader_id !== null && term > (elections.at(-1)?.term ?? 0)) elections.push({ at_ms, term })
  }
  return elections
}

/**
 * Prunes a node's timeline to two ranges: everything since `fromMs`, and the displayed range `shown`. Entries between
 * the two are dropped, because they would pile up if a user left a past time selected for days. The last entry before
 * each range is also kept, because it gives the state at the start of that range.
 */
function kept<Fact extends { readonly at_ms: number }>(
  facts: readonly Fact[],
  fromMs: number,
  shown: TimeRange = { from: fromMs, to: fromMs },
): readonly Fact[] {
  const recent = Math.max(0, lastIndexAt(facts, fromMs))
  const first = Math.max(0, lastIndexAt(facts, shown.from))
  const end = lastIndexAt(facts, shown.to) + 1
  return end >= recent
    ? facts.slice(Math.min(first, recent))
    : [...facts.slice(first, end), ...facts.slice(recent)]
}

/** The index of the last timeline entry at or before `atMs`, or -1 if there is none. */
function lastIndexAt(facts: readonly { readonly at_ms: number }[], atMs: number): number {
  let [low, high] = [0, facts.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if (facts[middle]!.at_ms <= atMs) low = middle + 1
    else high = middle
  }
  return low - 1
}

/**
 * Returns a node's replication lag in log entries: the cluster's highest commit index minus the node's applied index.
 * Nodes sample at different instants, so samples newer than this node's are ignored; they would overstate the lag.
 */
export function entriesBehind(
  histories: readonly NodeHistory[],
  { at_ms, applied_index }: SecondStatistics,
): number {
  const committed = histories.map(({ seconds }) => seconds[lastIndexAt(seconds, at_ms)]?.commit_index ?? 0)
  return Math.max(0, Math.max(...committed) - applied_index)
}

/**
 * Returns the applied index of each running node, for one instant. Nodes sample at different instants, so a follower's
 * sample may be ahead of the leader's. Each index is therefore capped at what the leader had applied by the time of
 * the oldest sample.
 */
export function logPositions(histories: readonly NodeHistory[], atMs: number): Map<number, number> {
  const running = momentsOf(histories, atMs).filter(({ life }) => life === 'running')
  const samples = running.flatMap(({ node, statistics }) => (statistics ? [{ node, ...statistics }] : []))
  const leader = running.find((moment) => roleOf(moment) === 'leader')
  const seconds = histories.find(({ node }) => node === leader?.node)?.seconds ?? []
  const oldestMs = Math.min(...samples.map(({ at_ms }) => at_ms))
  const cap = leader?.statistics && seconds[Math.max(0, lastIndexAt(seconds, oldestMs))]!.applied_index
  return new Map(
    samples.map(({ node, applied_index }) => [node, Math.min(applied_index, cap ?? applied_index)]),
  )
}

/** The state of each node that was known at `atMs`. */
export const momentsOf = (histories: readonly NodeHistory[], atMs: number): NodeMoment[] =>
  histories
    .filter(({ lives: [first] }) => first !== undefined && first.at_ms <= atMs)
    .map((history) => momentOf(history, atMs))

export function momentOf({ node, lives, states, seconds, elections }: NodeHistory, atMs: number): NodeMoment {
  const life = lives[lastIndexAt(lives, atMs)]
  const state = states[lastIndexAt(states, atMs)]
  const statistics = seconds[lastIndexAt(seconds, atMs)]
  return {
    node,
    life: life?.life ?? 'starting',
    sinceMs: life?.at_ms ?? atMs,
    ending: life?.ending,
    state,
    isSuperseded: state !== undefined && state.term < (elections[lastIndexAt(elections, atMs)]?.term ?? 0),
    statistics:
      statistics !== undefined && atMs - statistics.at_ms < STATISTICS_HOLD_MS ? statistics : undefined,
  }
}

/**
 * A node's role for labels and colors. `alone` is a running node that knows no leader. `superseded` is a leader whose
 * successor has been elected: it has not learned of that yet, or has stopped without reporting it.
 */
export type Role = Exclude<ProcessState, 'running'> | StateChange['state'] | 'alone' | 'superseded'

export function roleOf({ life, state, isSuperseded }: NodeMoment): Role {
  if (life !== 'running') return life
  if (state === undefined) return 'starting'
  if (state.state === 'leader' && isSuperseded) return 'superseded'
  if (state.state !== 'follower') return state.state
  return state.leader_id === null ? 'alone' : 'follower'
}

/** A period in which a node had one role and term. */
export interface Segment {
  readonly begin: number
  readonly end: number
  readonly role: Role
  readonly term: number | undefined
}

export function segmentsOf(history: NodeHistory, fromMs: number, toMs: number): Segment[] {
  const changes = [...history.lives, ...history.states, ...history.elections].map(({ at_ms }) => at_ms)
  const first = history.lives[0]?.at_ms ?? toMs
  const begins = [...new Set([Math.max(fromMs, first), ...changes.filter((ms) => ms > fromMs && ms > first)])]
  const segments: Segment[] = []
  for (const begin of begins.filter((ms) => ms < toMs).toSorted((a, b) => a - b)) {
    const moment = momentOf(history, begin)
    const next = { begin, end: toMs, role: roleOf(moment), term: moment.state?.term }
    const last = segments.at(-1)
    if (last !== undefined) segments[segments.length - 1] = { ...last, end: begin }
    const isSame = last?.role === next.role && last.term === next.term
    if (isSame) segments[segments.length - 1] = { ...last, end: toMs }
    else segments.push(next)
  }
  return segments
}
