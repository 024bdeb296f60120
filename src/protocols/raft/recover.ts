import { assert } from '../../foundation/assert.ts'
import type { Core, RestoredState } from './core.ts'

/**
 * Reconciles the log with the table. A crash after a snapshot replaced the table but before the log was reset leaves a
 * log that ends before the table or conflicts with it. The table then wins.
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
    // The snapshot's term was not persisted, so nothing was promised in it.
    core.term = applied.term
    core.vote = undefined
  }
  assert(core.commitIndex <= log.lastIndex, 'what is committed is in the log')
}
