import { equalBytes } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { BlockContext } from '../core/block-context.ts'
import { type AwaitOptions, awaitRange } from '../core/rows/await-row.ts'
import { newIdentity, nextMoment } from '../queue/job-id.ts'
import { QuestionRefused } from './admin.ts'
import { findFailure } from './awaited-failure.ts'
import { readSaga } from './inspect.ts'
import { readRun } from './storage/decode-rows.ts'
import { replyNameOf } from './storage/derived-ids.ts'
import type { Message } from './storage/inbox.ts'
import { deliveryOf } from './storage/incoming.ts'
import { endAndRepliesRange, replyKey, type StoredReply } from './storage/replies.ts'
import { isStopped, type RunRecord, readRecord, rowKey } from './storage/saga-rows.ts'
import { sendMessage } from './storage/send-message.ts'

export interface AskOptions extends AwaitOptions {
  /** Deduplicates the message. For a day, a repeated call gets the reply of the first. */
  readonly idempotencyKey?: string | undefined
}

interface Question extends AwaitOptions {
  readonly saga: string
  readonly id: string
  readonly identity: string | undefined
  readonly message: Message
  /** The idempotency key, as the inbox stores it. */
  readonly key: string | undefined
}

const REPLY_EXPIRED =
  'it got a message with this idempotencyKey from send, or replied to one more than a day ago: use another key'

/** Implements `run.ask`: sends a message that names a row, and waits until the run has stored its reply there. */
export async function ask(
  context: BlockContext,
  { saga, id, identity, message, key, ...options }: Question,
): Promise<unknown> {
  const { store, runtime } = context
  const { signal } = options
  const replyTo = key === undefined ? newIdentity(runtime, nextMoment(runtime)) : replyNameOf(key)
  const rows = [replyKey(saga, id, replyTo), rowKey(saga, 'run', id)]
  /** The version of the commit that sent the question. Undefined if an earlier call has sent it. */
  let sent: Version | undefined
  /** The identity of the run that has the question. */
  let asked = identity
  const onSent = (run: RunRecord, version: Version | undefined): void => {
    asked = run.runId
    sent = version
  }
  // Without this cursor, the wait takes another one, and retries or reports the error.
  const cursor = store.cursor({ signal }).catch(() => undefined)
  const deliverFirst = deliveryOf(context, saga, id)
  const call = { signal, key, identity, hasTimestamp: true, deliverFirst, after: cursor, onSent }
  await sendMessage(context, saga, id, { ...message, replyTo }, { ...call, mustArrive: true })
  const name = `the saga ${saga}/${id}`
  const { reply } = await awaitRange(context, endAndRepliesRange(saga, id), options, {
    missingAt: sent === undefined ? undefined : await cursor,
    isRelevant: (change) =>
      equalBytes(change.key, rows[0]!)
        ? change.version !== sent
        : equalBytes(change.key, rowKey(saga, 'end', id)),
    valueIn(change) {
      if (change.kind !== 'put' || !equalBytes(change.key, rows[0]!) || change.version < sent!)
        return undefined
      const found = readRecord<StoredReply>(change, `a reply of ${name}`)
      return found.isPending || found.refusal !== undefined ? undefined : found
    },
    async poll(read) {
      const [answer, stored] = await getMany(store, rows, read)
      const run = stored!.exists ? readRun(stored!, name) : undefined
      if (run === undefined || run.runId !== asked)
        throw new DureError('not-acquired', `${name} was removed before it replied to ${message.name}`)
      const found = answer!.exists ? readRecord<StoredReply>(answer!, `a reply of ${name}`) : undefined
      const refusal = found === undefined && key !== undefined ? REPLY_EXPIRED : found?.refusal
      if (refusal !== undefined)
        throw new QuestionRefused(
          'invalid',
          `${name} does not reply to ${message.name}, because ${refusal}`,
          {
            outcome: 'unknown',
          },
        )
      if (found !== undefined && !found.isPending) return found
      if (run.endedAt === undefined) return undefined
      const state = isStopped(run) ? 'stopped' : run.phase
      const code = state === 'stopped' || state === 'undone' ? state : 'ended'
      throw new DureError(
        code,
        `${name} is ${state}, and has not replied to ${message.name}: reply with message.reply in steps.messages`,
        { outcome: 'unknown' },
      )
    },
    timeoutMessage: (waitMs) =>
      `${name} has not replied to ${message.name} within ${waitMs} ms. It has accepted the message, and may still handle it: to wait again, repeat the call with the same idempotencyKey`,
    findFailure: async () => findFailure(context, await readSaga(context, saga, id)),
  }).catch(throwAfterSending)
  return reply
}

/** The run has the message, so no error of the wait means that nothing has happened. */
function throwAfterSending(error: unknown): never {
  if (!(error instanceof DureError) || error.outcome === 'unknown' || error.code === 'invalid') throw error
  throw new DureError(error.code, error.message, {
    cause: error,
    outcome: 'unknown',
    retryable: error.retryable,
  })
}
