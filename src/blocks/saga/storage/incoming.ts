import { text, utf8 } from '../../../foundation/bytes.ts'
import type { CallOptions, Operation, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { hasCode } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { logOf } from '../../core/monitor.ts'
import { newIdentity, nextMoment } from '../../queue/job-id.ts'
import { cancelSaga } from './cancel-run.ts'
import { idOfInbox, type Message, withMessage } from './inbox.ts'
import { readRecord, rowKey } from './saga-rows.ts'
import { sendMessage } from './send-message.ts'
import type { Commit } from './update-saga.ts'

// An SQL transaction cannot update an inbox without blocking the store's other writers. So a message or a cancellation
// in a transaction is a row of its own, which is moved to the inbox after the commit.

export type Incoming = { readonly identity: string | undefined } & (
  | { readonly message: Message; readonly key: string | undefined }
  | { readonly cancel: string; readonly cancelledAt?: number }
)

export const isIncomingKey = (key: Uint8Array): boolean => text(key).split('\0')[2] === 'incoming'

/** Throws `invalid` if the message is too large for any inbox. */
export function putIncoming(
  { runtime }: BlockContext,
  saga: string,
  id: string,
  incoming: Incoming,
): Operation {
  if ('message' in incoming) withMessage({ messages: [], keys: [] }, incoming.message, incoming.key, saga)
  const key = rowKey(saga, 'incoming', id, newIdentity(runtime, nextMoment(runtime)))
  return { kind: 'put', key, value: utf8(JSON.stringify(incoming)) }
}

/**
 * Delivers the rows of one run, or of all runs, in order. `blocked` means that some stay, for example because an inbox
 * is full. They hold back only the later messages of their own run.
 */
export async function deliverIncoming(
  context: BlockContext,
  saga: string,
  { id: only, ...call }: CallOptions & { readonly id?: string },
): Promise<'blocked' | 'delivered'> {
  const blocked = new Set<string>()
  const prefix = only === undefined ? rowKey(saga, 'incoming') : rowKey(saga, 'incoming', only, '')
  for await (const row of context.store.range(prefixRange(prefix), call)) {
    const id = idOfInbox(row.key)
    const where = `saga ${saga}/${id}`
    try {
      const incoming = readRecord<Incoming>(row, `a message for ${saga}/${id}`)
      if ('message' in incoming && blocked.has(id)) continue
      if (await deliver(context, { saga, id, row, incoming }, call)) continue
      const what = 'message' in incoming ? `the message ${incoming.message.name}` : 'the cancellation'
      logOf(context).warn(
        { event: 'message-dropped', where },
        `${where}: ${what} from a transaction had no effect, because the saga is not running`,
      )
    } catch (err) {
      if (!(['overloaded', 'corrupt', 'invalid'] as const).some((code) => hasCode(err, code))) throw err
      blocked.add(id)
      const message = `${where}: a message from a transaction cannot be delivered yet: ${errorText(err)}`
      logOf(context).warnOnce({ event: 'message-delayed', where, err }, message)
    }
  }
  return blocked.size > 0 ? 'blocked' : 'delivered'
}

/** The `deliverFirst` of an application's send: messages of committed transactions come before it. */
export const deliveryOf =
  (context: BlockContext, saga: string, id: string) =>
  (options: CallOptions): Promise<unknown> =>
    deliverIncoming(context, saga, { ...options, id })

interface Delivery {
  readonly saga: string
  readonly id: string
  readonly row: StoredRow
  readonly incoming: Incoming
}

/** Applies a row and deletes it in one commit. Returns false if this call has dropped it instead. */
async function deliver(
  context: BlockContext,
  { saga, id, row: { key, version }, incoming }: Delivery,
  call: CallOptions,
): Promise<boolean> {
  let isDeleted = false
  let isTaken = false
  const commit: Commit = async ({ comparisons, operations }) => {
    const result = await context.store.commit(
      {
        comparisons: [{ key, version }, ...comparisons],
        operations: [{ kind: 'delete', key }, ...operations],
      },
      call,
    )
    isTaken = !result.committed && result.found[0] !== version
    isDeleted = result.committed || isTaken
    return isDeleted
  }
  const target = { ...call, identity: incoming.identity }
  const isAccepted = await ('message' in incoming
    ? sendMessage(context, saga, id, incoming.message, { ...target, key: incoming.key, commit })
    : cancelSaga(
        context,
        saga,
        id,
        incoming.cancel,
        { ...target, cancelledAt: incoming.cancelledAt },
        commit,
      ))
  if (!isDeleted) await commit({ comparisons: [], operations: [] })
  return isAccepted || isTaken
}
