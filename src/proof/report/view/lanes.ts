/** The assignment of processes to the rows (lanes) of a timeline. */
export interface Lanes {
  /** The lane of each process. */
  readonly laneOf: Int32Array
  /** For each lane, the row indexes of its operations in time order. */
  readonly rows: readonly Int32Array[]
  /** For each lane, its processes in order of appearance. */
  readonly processes: readonly (readonly number[])[]
}

/**
 * Assigns the history's processes to timeline rows (lanes), so that operations in a lane never overlap. A client gets a
 * new process id after each call with an unknown outcome. Lanes are therefore reused, which leaves about one per
 * client.
 */
export function lanesOf(operations: {
  readonly size: number
  readonly process: Int32Array
  readonly from: Float64Array
  readonly to: Float64Array
}): Lanes {
  const { size, process, from, to } = operations
  const count = process.reduce((most, each) => Math.max(most, each + 1), 0)
  const begin = new Float64Array(count).fill(Number.POSITIVE_INFINITY)
  const end = new Float64Array(count).fill(Number.NEGATIVE_INFINITY)
  for (let row = 0; row < size; row++) {
    const each = process[row]!
    begin[each] = Math.min(begin[each]!, from[row]!)
    end[each] = Math.max(end[each]!, to[row]!)
  }
  const order = Array.from({ length: count }, (_, each) => each).sort(
    (a, b) => begin[a]! - begin[b]! || a - b,
  )
  const laneOf = new Int32Array(count)
  const freeFrom: number[] = []
  const processes: number[][] = []
  for (const each of order) {
    const lane = lastFreed(freeFrom, begin[each]!)
    laneOf[each] = lane
    freeFrom[lane] = end[each]!
    ;(processes[lane] ??= []).push(each)
  }
  const rows: number[][] = processes.map(() => [])
  for (let row = 0; row < size; row++) rows[laneOf[process[row]!]!]!.push(row)
  return { laneOf, rows: rows.map((lane) => Int32Array.from(lane)), processes }
}

/**
 * Chooses the timeline lane for a process that starts at `begin`: the most recently freed lane, or a new lane if none
 * is free. The process that ended most recently was probably the same client under its previous id.
 */
function lastFreed(freeFrom: readonly number[], begin: number): number {
  let best = freeFrom.length
  for (let lane = 0; lane < freeFrom.length; lane++) {
    if (freeFrom[lane]! > begin) continue
    if (best === freeFrom.length || freeFrom[lane]! > freeFrom[best]!) best = lane
  }
  return best
}
