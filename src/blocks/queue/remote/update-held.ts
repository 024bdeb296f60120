import { text } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { CallOptions, Comparison } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { countThatFits, withoutRepeats } from '../../core/rows/commit-size.ts'
import type { Completion } from '../claim/job-completer.ts'
import type { QueueRef } from '../job-rows.ts'
import { withPartsFirst } from '../large-record-parts.ts'
import { type HeldJob, type Refusal, readHeld, refusalOf } from './held-jobs.ts'
import type { JobTicket } from './remote-types.ts'

/** Maximum number of job updates per commit. It is half the commit limit, because each update compares two rows. */
const UPDATES_PER_COMMIT_MAX = limits.commitOperationsMax / 2

/**
 * The writes that update one job for a remote worker. They apply only if the job's row and the row in `unchanged` have
 * not changed since they were read.
 */
export interface Update extends Completion {
  readonly unchanged: Comparison
}

interface Planned extends Update {
  /** The index of this job in the caller's list of tickets. */
  readonly at: number
  readonly claim: Comparison
}

/**
 * Applies an update to each job that the remote worker still holds. Returns one element per ticket: undefined if the
 * job was updated, or else the reason for refusing. After an error, some of the updates may have been applied.
 */
export async function updateHeld(
  source: QueueRef,
  tickets: readonly JobTicket[],
  call: CallOptions,
  updateOf: (held: HeldJob, at: number) => Update,
): Promise<(Refusal | undefined)[]> {
  const refusals: (Refusal | undefined)[] = tickets.map(() => undefined)
  let hasWritten = false
  const pass = async (open: readonly number[]): Promise<number[]> => {
    const held = await readHeld(
      source,
      open.map((at) => tickets[at]!),
      call,
    )
    const planned: Planned[] = []
    await Promise.all(
      open.map(async (at, i) => {
        const found = held[i]
        if (found === undefined) refusals[at] = await refusalOf(source, tickets[at]!, call)
        else {
          const update = updateOf(found, at)
          planned.push({ ...update, ...withPartsFirst(source.context.store, update), at, claim: found.job })
        }
      }),
    )
    const conflicts: number[] = []
    // Send the commits one at a time. In a heartbeat, they all rewrite the same lease row, so concurrent commits would
    // conflict.
    while (planned.length > 0) {
      const batch = planned.splice(0, countThatFits(planned.slice(0, UPDATES_PER_COMMIT_MAX)))
      if (await commit(source.context, batch, call)) hasWritten = true
      else conflicts.push(...batch.map(({ at }) => at))
    }
    return conflicts
  }
  try {
    for (let open = [...tickets.keys()]; open.length > 0;) open = await pass(open)
  } catch (error) {
    if (!hasWritten || !(error instanceof DureError) || error.outcome === 'unknown') throw error
    const message = `only some of the jobs were updated, so repeat the call: ${error.message}`
    throw new DureError(error.code, message, { outcome: 'unknown', cause: error })
  }
  return refusals
}

async function commit(
  { store }: BlockContext,
  batch: readonly Planned[],
  call: CallOptions,
): Promise<boolean> {
  const compared = batch.flatMap(({ claim, unchanged }) => [claim, unchanged])
  const comparisons = [...new Map(compared.map(({ key, version }) => [text(key), { key, version }])).values()]
  const operations = withoutRepeats(batch.flatMap((update) => update.operations))
  if (operations.length === 0) return true
  await Promise.all(batch.map(({ prepare }) => prepare?.()))
  const { committed } = await store.commit({ comparisons, operations }, call)
  if (committed) for (const { report } of batch) report?.()
  return committed
}
