import type { BlockContext } from '../../core/block-context.ts'
import { fitKey } from './derived-ids.ts'
import type { FoundRun } from './find-runs.ts'
import { endMessage, endReference } from './inbox.ts'
import { readEnd } from './saga-rows.ts'
import { sendMessage } from './send-message.ts'

/**
 * The largest outcome of a child saga that is sent to its parent in a message. The parent reads a larger one from the
 * child's `end` row.
 */
const MESSAGE_BYTES_MAX = 1_000

/** Sends the outcome of an ended child to the parent that waits for it. A repeated call changes nothing. */
export async function notifyParent(
  context: BlockContext,
  { saga, id, run: { parent, endedAt } }: Omit<FoundRun, 'version'>,
  end: { readonly value: Uint8Array },
): Promise<void> {
  if (parent === undefined) return
  const data = end.value.length <= MESSAGE_BYTES_MAX ? readEnd(end, `${saga}/${id}`) : endReference
  const message = { name: endMessage(parent.step), data, sentAt: endedAt }
  await sendMessage(context, parent.saga, parent.id, message, {
    key: fitKey(`${saga}/${id}`),
    identity: parent.identity,
    generation: parent.generation ?? 0,
  })
}
