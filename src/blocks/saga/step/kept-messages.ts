import type { BlockContext } from '../../core/block-context.ts'
import { logOf } from '../../core/monitor.ts'
import type { SagaStart } from '../start.ts'
import { childInboxName } from '../storage/child-messages.ts'
import { type Message, putInbox, readInbox } from '../storage/inbox.ts'
import type { Journal } from '../storage/journal.ts'
import { rowKey } from '../storage/saga-rows.ts'

/** The idempotency key that shows that a child has started with the kept messages. */
const KEPT_KEY = '\0kept'

/** The entry of the inbox with the messages that a retry has kept for the next child of this step. */
export function keptMessagesFor({ inbox }: Journal, step: string): Message | undefined {
  const wanted = childInboxName(step)
  return inbox.messages.find(({ name }) => name === wanted)
}

/** Adds the kept messages to the commit that starts a child, so that they precede its deadlines and any new message. */
export function withFirstInbox(start: SagaStart, saga: string, kept: Message | undefined): SagaStart {
  if (kept === undefined) return start
  const inbox = { messages: kept.data as Message[], keys: [KEPT_KEY] }
  return {
    ...start,
    operations: [...start.operations, putInbox({ key: rowKey(saga, 'in', start.id) }, inbox)],
  }
}

/** Removes the kept messages from the parent's inbox once the child has started. It can be repeated after a crash. */
export async function releaseKeptMessages(
  context: BlockContext,
  journal: Journal,
  step: string,
): Promise<void> {
  const { saga, id } = journal.steps.get(step)!.child!
  const stored = await journal.withRetries(() => context.store.get(rowKey(saga, 'in', id)))
  if (!readInbox(saga, id, stored).inbox.keys.includes(KEPT_KEY)) {
    const where = `saga ${journal.claimed.saga}/${journal.claimed.id}`
    logOf(context).warn(
      { event: 'message-dropped', where, steps: [step] },
      `${where}: the child of the step ${step} may lack the messages that a retry has kept, as when a release before 0.8 has started it. Send what is still needed to ${saga}/${id}`,
    )
  }
  for (let kept = keptMessagesFor(journal, step); kept !== undefined; kept = keptMessagesFor(journal, step))
    await journal.take(step, journal.steps.get(step)!, kept)
}
