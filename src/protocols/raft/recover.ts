import { assert } from '../../foundation/assert.ts'
import type { Core, RestoredState } from './core.ts'

/**
 * Reconciles the Raft log with the state machine's storage (the table) at startup. Installing a snapshot replaces the
 * table first and resets the log second. After a crash between the two steps, the log is behind the table or conflicts
 * with it, so the log is discarded.
 */
export function recover(core: Core, restored: RestoredState): void {
  const { log } = core
  const { applied } = restored
  assert(applied.index >= log.baseIndex, 'the log was compacted only up to what the table holds durably')
  assert(log.lastTerm <= core.term, 'the term on the disk is no older than the log')
  if (log.termAt(applied.index) !== applied.term) {
    log.reset(applied.index, applied.term)
    core.persistence.wasReset()
  }
  log.settle(applied.index)
  if (applied.term > core.term) {
    // Adopt the snapshot's term, with no vote. This node never persisted that term, so it cannot have voted in it.
    core.term = applied.term
    core.vote = undefined
  }
  assert(core.commitIndex <= log.lastIndex, 'what is committed is in the log')
}
