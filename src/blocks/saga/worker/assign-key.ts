import type { BlockContext } from '../../core/block-context.ts'
import { readBySchema } from '../../keyspace/read-by-schema.ts'
import { unclaim } from '../../queue/job-moves.ts'
import { missingKeyOf } from '../../queue/keys/missing-key.ts'
import { claimLost } from '../storage/claimed-saga.ts'
import { readRun } from '../storage/decode-rows.ts'
import type { Journal } from '../storage/journal.ts'
import { putRun } from '../storage/run-index.ts'
import { queueOf } from '../storage/saga-queues.ts'
import { readRecord, rowKey } from '../storage/saga-rows.ts'
import type { SagaClaim } from './saga-claim.ts'
import type { SagaDefinition } from './saga-definition.ts'

/**
 * Gives a key to a run whose starter lacked the saga's options, and returns it to the queue under that key. Resolves
 * with false if the run keeps its claim, because it is exempt from the limits. Throws if the `key` function does.
 */
export async function assignKey(
  { store }: BlockContext,
  { name, version, schema, key }: SagaDefinition,
  claimed: SagaClaim,
  journal: Journal,
): Promise<boolean> {
  if (journal.run.staysKeyless) return false
  const { id, claim, job } = claimed
  const { input } = readRecord<{ input?: unknown }>({ value: journal.input }, `the input of ${name}/${id}`)
  const group = await missingKeyOf({ key }, input, schema && (() => readBySchema(schema, input)))
  if (group === undefined) return false
  const row = rowKey(name, 'run', id)
  for (;;) {
    const stored = await store.get(row)
    if (!stored.exists) throw claimLost(claimed)
    const run = { ...readRun(stored, `the saga ${name}/${id}`), group }
    const result = await store.commit({
      comparisons: [claim, { key: row, version: stored.version }],
      // Without the previous state, `putRun` writes all entries of the index, including that of the key.
      operations: [...unclaim(queueOf(name, version), { ...job, group }), ...putRun(name, id, run)],
    })
    if (result.committed) return true
    if (result.found[0] !== claim.version) throw claimLost(claimed)
  }
}
