import { randomUUID } from 'node:crypto'
import * as z from 'zod'
import { QuestionRefused } from '../../../blocks/saga/admin.ts'
import { DureError } from '../../../foundation/errors.ts'
import { idempotencyKeyHeader } from '../schemas.ts'
import { transactOnce } from './idempotency.ts'
import { type Route, route } from './route.ts'
import { remoteSaga, runParams, signal } from './saga-routes.ts'

const answer = z.object({
  status: z.enum(['replied', 'pending', 'refused', 'ended']).meta({
    description:
      '`pending`: the run has the message, and may still reply. `refused`: the run continues, but will not reply. `ended`: the run has ended without a reply.',
  }),
  reply: z.unknown().optional().meta({ description: 'What the run passed to `message.reply`.' }),
  reason: z.string().optional().meta({ description: 'With `refused`: why, such as the error of a schema.' }),
  state: z
    .enum(['done', 'undone', 'stopped'])
    .optional()
    .meta({ description: 'With `ended`: how the run ended. Absent if it has been removed.' }),
})
export type AskAnswer = z.output<typeof answer>

export const sagaAskRoute: Route = route({
  operationId: 'askSagaRun',
  method: 'POST',
  path: '/v1/sagas/{saga}/runs/{id}/ask',
  tag: 'sagas',
  summary: 'Sends a message to a `steps.messages` loop, and waits for its reply.',
  description:
    'Responds with 200 if the run has accepted the message, and `status` says whether it has replied. Responds with 404 if the run does not exist, and with 409 and the code `ended` if it had already ended.',
  access: 'write',
  params: runParams,
  body: signal.extend({
    name: signal.shape.name.meta({ description: 'One of the names that `steps.messages` waits for.' }),
    wait_ms: z
      .int()
      .min(0)
      .max(60_000)
      .default(10_000)
      .meta({ description: 'How long to wait for the reply.' }),
  }),
  acceptsIdempotencyKey: true,
  headers: idempotencyKeyHeader(
    'For 24 hours, a request with the same key sends nothing, and waits for the reply to the first. Only its `wait_ms` may differ.',
  ),
  response: answer,
  problems: [404, 409],
  async handle({ dure, user, params: { saga, id }, body: { wait_ms, ...message }, call, idempotencyKey }) {
    // The saga neither compares messages nor separates users. So the request's key is recorded with a new key for the
    // message, and no caller gets the reply to a different question.
    const messageKey =
      idempotencyKey === undefined
        ? undefined
        : await transactOnce<string>(
            { idempotencyKey, scope: ['ask', user, saga, id], body: message },
            (key, record) =>
              dure.transact(() => record(randomUUID()), {
                idempotencyKey: key,
                ...call,
              }),
          )
    return remoteSaga(dure, saga)
      .get(id)
      .ask(message.name, message.data, { idempotencyKey: messageKey, waitMs: wait_ms, signal: call.signal })
      .then((reply): AskAnswer => ({ status: 'replied', reply }), answerWithoutReply)
  },
})

/** An error status says that nothing was changed, or that this is unknown. Neither is true of an accepted message. */
function answerWithoutReply(error: unknown): AskAnswer {
  if (!(error instanceof DureError)) throw error
  const { code, message, outcome, retryable } = error
  if (error instanceof QuestionRefused) return { status: 'refused', reason: message }
  if (code === 'not-acquired') return { status: retryable ? 'pending' : 'ended' }
  if (code === 'undone' || code === 'stopped') return { status: 'ended', state: code }
  if (code === 'ended' && outcome === 'unknown') return { status: 'ended', state: 'done' }
  throw error
}
