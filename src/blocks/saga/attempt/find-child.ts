import { getMany } from '../../../ports/key-value/get-many.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { readRun } from '../storage/decode-rows.ts'
import { childId } from '../storage/derived-ids.ts'
import { endMessage } from '../storage/inbox.ts'
import type { Journal } from '../storage/journal.ts'
import { isRunOf, type Parent, roundOf, rowKey } from '../storage/saga-rows.ts'

export function parentOf({ claimed: { saga, id }, run, steps }: Journal, step: string): Parent {
  return {
    saga,
    id,
    identity: run.runId,
    step,
    generation: run.generation,
    round: roundOf({ run, steps }, step),
  }
}

/**
 * Finds the child saga of a step, or a free id for it. The usual id is part of the child's step keys, so it is extended
 * only if a saga that is not this step's child has it.
 */
export async function findChild(
  store: KeyValueStore,
  journal: Journal,
  { saga, step }: { readonly saga: string; readonly step: string },
): Promise<{ readonly id: string; readonly exists: boolean }> {
  const parent = parentOf(journal, step)
  const usualId = childId(parent)
  const ownId = childId({ ...parent, step: `${step}~${parent.saga}~${parent.identity}` })
  const [usual, own] = await getMany(store, [rowKey(saga, 'run', usualId), rowKey(saga, 'run', ownId)])
  if (own!.exists) return { id: ownId, exists: true }
  if (!usual!.exists) return { id: usualId, exists: false }
  const { owner, isOwnerUnknown } = readRun(usual!, `the saga ${saga}/${usualId}`)
  if (owner === undefined) await journal.readInbox()
  const isOurs =
    owner === undefined
      ? isOwnerUnknown === true && hasChildEnded(journal, step)
      : owner.saga === parent.saga && owner.id === parent.id && isRunOf(owner, journal.run)
  return { id: isOurs ? usualId : ownId, exists: isOurs }
}

export const hasChildEnded = ({ steps, inbox }: Journal, step: string): boolean =>
  steps.get(step)?.end !== undefined || inbox.messages.some(({ name }) => name === endMessage(step))
