import type { Operation } from '../../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { type Message, putInbox } from './inbox.ts'
import type { Journal } from './journal.ts'
import { type RunRecord, rowKey } from './saga-rows.ts'

/** The steps that fit into the commit that continues a saga, beside an input and an inbox of the maximum size. */
const STEPS_PER_COMMIT = 32

/**
 * Continues a claimed saga as new: one commit stores the input, and releases the claim, which fences off delayed writes
 * of the old steps. A journal that is too long for that commit, or has fan-outs, is deleted by the next worker (`Journal.open`).
 *
 * Returns false if the saga was cancelled first. Messages that arrive meanwhile repeat only the commit, not the replay.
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
      hasStaleSteps: isShort ? undefined : true,
      dueAt: Math.ceil(runtime.clock.wallMs()),
      replayFailures: undefined,
    }
    if (await journal.release(next, [...operations, ...carryOver(journal, returned)])) return true
  }
  return false
}

/** The messages that only the journal has: a branch received them, and did not win its race. */
function returnedMessages({ steps }: Journal): readonly Message[] {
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
      data: (end as { readonly result?: unknown }).result,
      sentAt: occurredAt,
    }))
}

/** Puts the returned messages back into the inbox, and drops those that report to a step of the old generation. */
function carryOver({ inbox, claimed: { saga, id } }: Journal, returned: readonly Message[]): Operation[] {
  const kept = inbox.messages.filter(({ name }) => !name.startsWith('\0'))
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
