import { indexBelow, WritersByKey } from '../graph/writers-by-key.ts'
import type { IsolationHistory } from '../history/isolation-history.ts'
import { ClockPool } from './clock-pool.ts'
import { CommitConstraints } from './commit-constraints.ts'

export interface CausalOptions {
  /** The transactions in a topological order of session order and reads-from. */
  readonly order: Int32Array
  /** The memory limit for the vector clocks. The check returns undefined if they would need more. */
  readonly memoryBytesMax: number
  /** Called periodically with the number of steps so far. If it returns true, the check stops and returns undefined. */
  readonly isOver: (steps: number) => boolean
}

const STEPS_BETWEEN_LOOKS = 1 << 16

/**
 * Causal consistency (Biswas and Enea 2019, figure 2c; Møldrup and Pavlogiannis 2025, section 3.3): a transaction sees
 * all writes of the transactions that happened before it, through sessions and reads. So for each key that it reads,
 * all such writers committed before the one that it reads from. Only the last such writer of each session needs an
 * edge.
 *
 * `clock[s]` is the number of transactions of session s that happened before. A clock is kept from when its transaction
 * is processed until its session successor and all its readers have been processed.
 */
export function causalConstraints(
  history: IsolationHistory,
  options: CausalOptions,
): CommitConstraints | undefined {
  const { sessionStart, sessionOf, readStart, readKey, readWriter } = history.arrays
  const constraints = new CommitConstraints(history)
  const byKey = new WritersByKey(history)
  const { groupStart, groupSession, writerStart, writers } = byKey
  const hint = writerStart.slice(0, groupSession.length)
  const pool = new ClockPool(history.sessions, options.memoryBytesMax)
  const rowOf = new Int32Array(history.transactions).fill(-1)
  const uses = usesOf(history)
  const keyReader = new Int32Array(history.keys).fill(-1)
  const keyWriter = new Int32Array(history.keys)
  const initial = history.initial
  let steps = 0
  let nextLook = STEPS_BETWEEN_LOOKS
  const release = (transaction: number): void => {
    if (--uses[transaction]! === 0) pool.free(rowOf[transaction]!)
  }
  for (const reader of options.order) {
    if (steps >= nextLook) {
      nextLook = steps + STEPS_BETWEEN_LOOKS
      if (options.isOver(steps)) return undefined
    }
    const session = sessionOf[reader]!
    const isFirst = reader === sessionStart[session]
    let row: number
    if (isFirst) row = pool.allocate()
    else if (uses[reader - 1] === 1) {
      // Reuse the vector clock of the session's previous transaction in place, because nothing else needs it.
      row = rowOf[reader - 1]!
      uses[reader - 1] = 0
    } else {
      row = pool.copyOf(rowOf[reader - 1]!)
      if (row >= 0) release(reader - 1)
    }
    if (row < 0) return undefined
    rowOf[reader] = row
    const clocks = pool.clocks
    const base = row * history.sessions
    clocks[base + session] = reader - sessionStart[session]!
    const start = readStart[reader]!
    const end = readStart[reader + 1]!
    for (let at = start; at < end; at++) {
      const writer = readWriter[at]!
      if (writer === initial) continue
      const from = sessionOf[writer]!
      const place = writer - sessionStart[from]!
      if (clocks[base + from]! > place) continue
      pool.join(row, rowOf[writer]!)
      steps += history.sessions
      clocks[base + from] = place + 1
    }
    for (let at = start; at < end; at++) {
      const key = readKey[at]!
      const writer = readWriter[at]!
      if (keyReader[key] === reader && keyWriter[key] === writer) continue
      keyReader[key] = reader
      keyWriter[key] = writer
      const groupEnd = groupStart[key + 1]!
      const writerBase = writer === initial ? -1 : rowOf[writer]! * history.sessions
      const writerSession = writer === initial ? -1 : sessionOf[writer]!
      steps += groupEnd - groupStart[key]! + 1
      for (let group = groupStart[key]!; group < groupEnd; group++) {
        const of = groupSession[group]!
        const before = clocks[base + of]!
        if (before === 0) continue
        // Skip this session if the writer had already seen every transaction of it that the reader saw. Those
        // transactions are already ordered before the writer, so they need no new edge.
        if (writerBase >= 0 && of !== writerSession && clocks[writerBase + of]! >= before) continue
        const first = sessionStart[of]!
        const place = indexBelow(
          writers,
          writerStart[group]!,
          writerStart[group + 1]!,
          first + before,
          hint[group]!,
        )
        hint[group] = place
        if (place === writerStart[group]) continue
        const overwriter = writers[place - 1]!
        if (overwriter === writer) continue
        if (writerBase >= 0) {
          const known =
            of === writerSession ? overwriter < writer : clocks[writerBase + of]! > overwriter - first
          if (known) continue
        }
        constraints.overwritten(overwriter, writer, reader, key)
      }
    }
    for (let at = start; at < end; at++) {
      if (readWriter[at] !== initial) release(readWriter[at]!)
    }
    if (uses[reader] === 0) pool.free(row)
  }
  constraints.steps = steps
  constraints.memoryBytes = pool.memoryBytes + byKey.memoryBytes + 8 * history.transactions + 8 * history.keys
  return constraints
}

/**
 * Computes a reference count for each transaction's vector clock. The next transaction of the same session counts once,
 * and so does each read of a value that the transaction wrote.
 */
function usesOf(history: IsolationHistory): Int32Array {
  const { sessionStart, readWriter } = history.arrays
  const uses = new Int32Array(history.transactions + 1).fill(1)
  for (let session = 0; session < history.sessions; session++) {
    const last = sessionStart[session + 1]! - 1
    if (last >= sessionStart[session]!) uses[last] = 0
  }
  for (let at = 0; at < readWriter.length; at++) uses[readWriter[at]!]!++
  return uses
}
