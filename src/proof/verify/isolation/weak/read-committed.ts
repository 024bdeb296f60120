import type { IsolationHistory } from '../history/isolation-history.ts'
import { CommitConstraints } from './commit-constraints.ts'
import { WriteSets } from './write-sets.ts'

/**
 * Read committed (Biswas and Enea 2019, figure 2a; Møldrup and Pavlogiannis 2025, section 3.1): if a transaction reads
 * from A, and later reads from B a key that A also writes, then B committed after A.
 *
 * Only the first read from each transaction matters. Among the later reads of a key, only the earliest from a different
 * transaction needs an edge, because the rest are ordered transitively. The relevant keys are found by iterating over
 * the smaller of the write set and the read set, which gives the bound O(n^(3/2)).
 */
export function readCommittedConstraints(history: IsolationHistory): CommitConstraints {
  const { readStart, readKey, readWriter, writeStart, writeKey } = history.arrays
  const constraints = new CommitConstraints(history)
  const writeSets = new WriteSets(history)
  const firstReader = new Int32Array(history.transactions + 1).fill(-1)
  const firstRead = new Int32Array(history.transactions + 1)
  const laterReader = new Int32Array(history.keys).fill(-1)
  // Lookup tables for the later reads of the transaction being scanned. `nextWriter[key]` wrote the value that its next
  // read of `key` returns. `otherWriter[key]` is the first different writer among the reads of `key` after that one.
  const nextWriter = new Int32Array(history.keys)
  const otherWriter = new Int32Array(history.keys)
  constraints.memoryBytes = 8 * history.transactions + 12 * history.keys + writeSets.memoryBytes
  let steps = 0
  for (let reader = 0; reader < history.transactions; reader++) {
    const start = readStart[reader]!
    const end = readStart[reader + 1]!
    for (let at = start; at < end; at++) {
      const writer = readWriter[at]!
      if (firstReader[writer] === reader) continue
      firstReader[writer] = reader
      firstRead[writer] = at
    }
    let keys = 0
    for (let at = end - 1; at >= start; at--) {
      const seen = readWriter[at]!
      steps++
      if (seen !== history.initial && firstRead[seen] === at) {
        if (writeSets.size(seen) <= keys) {
          for (let i = writeStart[seen]!; i < writeStart[seen + 1]!; i++) {
            const key = writeKey[i]!
            steps++
            if (laterReader[key] !== reader) continue
            const writer = nextWriter[key] === seen ? otherWriter[key]! : nextWriter[key]!
            if (writer !== -1) constraints.overwritten(seen, writer, reader, key)
          }
        } else if (keys > 0) {
          for (let i = at + 1; i < end; i++) {
            const key = readKey[i]!
            steps++
            if (!writeSets.has(seen, key)) continue
            const writer = nextWriter[key] === seen ? otherWriter[key]! : nextWriter[key]!
            if (writer !== -1) constraints.overwritten(seen, writer, reader, key)
          }
        }
      }
      const key = readKey[at]!
      if (laterReader[key] !== reader) {
        laterReader[key] = reader
        nextWriter[key] = seen
        otherWriter[key] = -1
        keys++
      } else if (nextWriter[key] !== seen) {
        otherWriter[key] = nextWriter[key]!
        nextWriter[key] = seen
      }
    }
  }
  constraints.steps = steps
  return constraints
}
