import type { Operation } from '../../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { outlivesSteps } from './child-messages.ts'
import { type Message, putInbox } from './inbox.ts'
import type { Journal } from './journal.ts'
import { type RunRecord, rowKey, type StepRecord } from './saga-rows.ts'

/**
 * The maximum number of old steps to delete in the commit that restarts a saga (`continueAsNew`). The limit leaves room
 * in that commit for the largest possible input and inbox.
 */
const STEPS_PER_COMMIT = 32

/**
 * Restarts a claimed saga for `continueAsNew`. One commit stores the new input, deletes the old steps and releases the
 * claim, which fences off delayed writes of those steps. If there are too many steps for that commit, or any
 * `steps.jobs` step, the next worker deletes them instead (`Journal.open`).
 *
 * Returns false if the saga was cancelled first. If a message arrives meanwhile, only the commit is retried; the saga
 * function is not replayed.
 */
export async function startNextGeneration(
  { runtime }: BlockContext,
  journal: Journal,
  input: Uint8Array,
): Promise<boolean> {
  const { saga, id } = journal.claimed
  const { generation = 0, waitsFor: _, ...run } = journal.run
  const isShort =
    journal.steps.size <= STEPS_PER_COMMIT &&
    [...journal.steps.values()].every(({ jobs }) => jobs === undefined)
  const operations: Operation[] = [{ kind: 'put', key: rowKey(saga, 'log', id, ''), value: input }]
  if (isShort)
    for (const name of journal.steps.keys())
      operations.push({ kind: 'delete', key: rowKey(saga, 'log', id, name) })
  const returned = returnedMessages(journal)
  while (journal.inbox.cancel === undefined) {
    const next: RunRecord = {
      ...run,
      generation: generation + 1,
      round: undefined,
      repaired: undefined,
      keptKeys: undefined,
      holds: undefined,
      hasStaleSteps: isShort ? undefined : true,
      dueAt: Math.ceil(runtime.clock.wallMs()),
      replayFailures: undefined,
    }
    if (await journal.release(next, [...operations, ...carryOver(journal, returned)])) return true
  }
  return false
}

/**
 * Returns the messages that a branch of `steps.race` received without winning, and that no other step has consumed.
 * They are no longer in the inbox, so they would be lost with the journal.
 */
export function returnedMessages({
  steps,
}: {
  readonly steps: ReadonlyMap<string, StepRecord>
}): readonly Message[] {
  const taken = new Set([...steps.values()].flatMap(({ takenFrom = [] }) => takenFrom))
  const hasWon = ([race, key]: readonly [string, string]): boolean => {
    const decision = steps.get(race)?.end
    return decision !== undefined && 'result' in decision && decision.result === key
  }
  return [...steps]
    .filter(
      ([name, { received }]) =>
        received !== undefined && !taken.has(name) && !received.branches.every(hasWon),
    )
    .map(([, record]) => record)
    .sort((left, right) => left.occurredAt! - right.occurredAt! || left.order - right.order)
    .map(({ received, end, occurredAt }) => ({
      name: received!.name,
      replyTo: received!.replyTo,
      data: (end as { readonly result?: unknown }).result,
      sentAt: occurredAt,
    }))
}

/**
 * Builds the inbox with which a saga restarts after `continueAsNew`. It adds the messages that losing race branches
 * gave back (`returned`), and drops the completion messages of child sagas and jobs that belong to old steps.
 */
function carryOver({ inbox, claimed: { saga, id } }: Journal, returned: readonly Message[]): Operation[] {
  const kept = inbox.messages.filter(outlivesSteps)
  if (returned.length === 0 && kept.length === inbox.messages.length) return []
  const next = { ...inbox, messages: [...returned, ...kept] }
  const sizeBytes = Buffer.byteLength(JSON.stringify(next))
  if (sizeBytes > limits.valueBytesMax)
    refuseArgument(
      `the messages that the saga has not received have ${sizeBytes} bytes`,
      'receive some before steps.continueAsNew',
    )
  return [putInbox({ key: rowKey(saga, 'in', id) }, next)]
}
