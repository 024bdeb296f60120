import { SECONDS_KEPT } from '../timeline/timeline.ts'
import type { StateChange, TimelineJson } from '../timeline/timeline-json.ts'

/** A running node records statistics every second. A gap of this length means that it was stalled or down. */
const GAP_MS = 2_500

/** A period in which a node recorded nothing. */
export interface Silence {
  readonly fromMs: number
  readonly toMs: number
}

/**
 * Finds the restart and the pauses in the part of a node's timeline that follows `afterMs`. With 0, nothing is known
 * about the time before the timeline. All times are by the node's clock.
 */
export function silencesIn({ states, seconds, now_ms }: TimelineJson, afterMs: number): Silence[] {
  // A timeline begins with the state at `afterMs`, unless its process started later.
  const startedMs = states[0]?.at_ms ?? 0
  const hasRestarted = afterMs > 0 && startedMs > afterMs
  const silences = hasRestarted ? [{ fromMs: afterMs, toMs: startedMs }] : []
  const samples = seconds.map(({ at_ms }) => at_ms).filter((ms) => ms > afterMs)
  const times = [...samples, now_ms]
  // A full timeline may have dropped the samples that followed `afterMs`.
  let fromMs = afterMs === 0 || hasRestarted || samples.length >= SECONDS_KEPT ? times[0]! : afterMs
  for (const ms of times) {
    // A resumed node may change its state before it takes the next sample.
    const toMs = Math.min(ms, states.find(({ at_ms }) => at_ms > fromMs + GAP_MS)?.at_ms ?? ms)
    if (toMs - fromMs > GAP_MS) silences.push({ fromMs, toMs })
    fromMs = ms
  }
  return silences
}

/**
 * The last time before `beforeMs` at which a member, whose states are given, lost contact with `node`: its connection
 * closed, or it stopped following that node. Returns 0 if it never did.
 */
export function contactLostMs(states: Iterable<StateChange>, node: number, beforeMs: number): number {
  let lostMs = 0
  let previous: StateChange | undefined
  for (const state of states) {
    if (state.at_ms >= beforeMs) break
    const wasConnected = !previous?.unreachable.includes(node)
    const hasLostLeader = previous?.leader_id === node && state.leader_id !== node
    if (wasConnected && (state.unreachable.includes(node) || hasLostLeader)) lostMs = state.at_ms
    previous = state
  }
  return lostMs
}
