import { testSeeds } from '../../src/proof/simulation/scenarios/testing/test-seeds.ts'
import { withSoloSeeds } from './run-seed.ts'

const DEFAULT_RANGE = testSeeds('1-80')

/** Seeds for guarantees and situations that the default range does not reach. */
const RARE_SEEDS = [
  83, // A job waits for a fixed backoff.
  509, // An event uses up its attempts.
  734, // Jobs of different priorities wait together.
  794, // The jobs of one key wait for units.
  913, // A job times out in an outage that ends its worker's lease.
  974, // A handler returns after its lease has aborted it.
  1000067, // A reservation succeeds while another meets a broken service.
  8000036, // A generated saga replies to a question.
  10000250, // A worker crashes between the claim and the start of a debounced job that has no delay.
  12000009, // Compensations reach the default timeout, and the end of their retries.
  12000014, // A job reaches the default timeout three times.
  12000021, // So does an event, and another reaches the end of its retries.
  12000029, // A pause or a snooze lets an event be retried for more than a day.
  12000033, // The same for a step, and another reaches the default timeout three times.
  14000089, // An overdue timer holds a loop's messages while a late handler runs.
  14000100, // One saga asks another in a burst, after that one has asked it.
  14000224, // A deploy lists a message again that an operator has let the loop skip.
  14000231, // A run continues as new before messages that it has handled.
  14000249, // A message is sent after a late step of several minutes would have ended.
  14000461, // A run had stopped in the body of a message that its loop now skips.
  15000017, // A schedule loses a run to a block, and then to a crash.
  15000018, // An event blocks the only process.
  15000023, // A queue loses a job to a block, and then to a crash.
  15000025, // Many saga steps compute briefly.
  15000053, // A scheduled run blocks the only process, and batches resume together.
  15000136, // A saga loses a step to a block, and then to a crash.
  16000096, // The repetition of an aborted step books more items, and is then refused.
  22000055, // After an outage, a worker claims again before it can store outcomes.
]

/** The seeds for a value of `DURE_SEED`. If they include the default range, they are complete: every guarantee must apply. */
export function selectSeeds(asked: string | undefined): { seeds: number[]; isComplete: boolean } {
  const range = testSeeds(asked, DEFAULT_RANGE)
  const isComplete = DEFAULT_RANGE.every((seed) => range.includes(seed))
  return { seeds: [...new Set([...withSoloSeeds(range), ...(isComplete ? RARE_SEEDS : [])])], isComplete }
}
