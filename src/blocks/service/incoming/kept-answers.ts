import { concatBytes, text, utf8 } from '../../../foundation/bytes.ts'
import { checksum } from '../../../foundation/checksum.ts'
import { DureError } from '../../../foundation/errors.ts'
import { withResolvers } from '../../../foundation/with-resolvers.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { absent, type Version } from '../../../ports/key-value/version.ts'
import { BackgroundTask } from '../../core/background-task.ts'
import type { BlockContext } from '../../core/block-context.ts'
import type { ClaimSession, Session } from '../../core/claim/claim-session.ts'
import { hasCode } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { logOf } from '../../core/monitor.ts'

/** How long an answer is kept for whoever asks again. */
const KEPT_MS = 24 * 60 * 60_000
/** How long a write is retried in the background. This bounds the responses that are held in memory during an outage. */
const RETRY_MS = 5 * 60_000
const NEW_LINE = 10

export interface KeptAnswer {
  readonly status: number
  readonly headers: readonly (readonly [string, string])[]
  readonly body: Uint8Array
}

/** A request with an idempotency key, in the words of no framework. */
export interface KeyedRequest {
  readonly key: string
  /** A print of who asks: nobody else gets the answer. '' where nobody said. */
  readonly caller: string
  /** The service that was asked, where several share a store. */
  readonly service: string
  /** Whether the claim of a process that died may be taken over. */
  readonly rerunAfterCrash: boolean
  readonly method: string
  readonly path: string
  readonly body: Uint8Array
}

/** What is to be done about a request. */
export type Verdict =
  | { readonly kind: 'new'; readonly claim: Claimed }
  | { readonly kind: 'answered'; readonly answer: KeptAnswer }
  /** It is being answered now. */
  | { readonly kind: 'running' }
  /** The process that was answering it has died: perhaps it had its effect. */
  | { readonly kind: 'unknown' }
  /** It was answered, and the answer was too large to be kept. */
  | { readonly kind: 'not-kept' }
  /** The key was used for another request. */
  | { readonly kind: 'other-request' }
  | { readonly kind: 'other-caller' }

export interface Claimed {
  readonly key: Uint8Array
  readonly version: Version
  readonly head: Head
}

interface Head {
  /** Tells requests apart. */
  readonly print: string
  /** Left out by the release before. */
  readonly caller?: string
  /** The session of the process that is answering. */
  readonly by: string
  /** Of the claim: a commit whose answer was lost is known by it. */
  readonly id: string
  readonly status?: number
  readonly headers?: KeptAnswer['headers']
}

/**
 * Has requests with an idempotency key answered once. The key is claimed before anything is done; the answer takes the place of the claim. A claim
 * without an answer whose process is gone is taken over only when the application asks for that, since nobody knows how far it came.
 */
export class KeptAnswers {
  readonly #context: BlockContext
  readonly #session: ClaimSession
  readonly #task: BackgroundTask

  constructor(context: BlockContext, session: ClaimSession) {
    this.#context = context
    this.#session = session
    this.#task = new BackgroundTask(context, {
      where: 'idempotent',
      action: 'record the outcome of a request',
    })
  }

  async begin(request: KeyedRequest): Promise<Verdict> {
    const key = utf8(`+request\0${request.service}\0${request.key}`)
    const print = printOf(request)
    const id = this.#context.runtime.random.id().toString(36)
    const lost: Session[] = []
    try {
      return await this.#claim({ key, print, caller: request.caller, id }, request, lost)
    } catch (error) {
      // Nobody will answer it here, so the claim must not stand.
      const [session] = lost
      if (session !== undefined) void this.#persist(() => this.#withdraw(session, key, id))
      throw error
    }
  }

  /** `lost`: the session of a commit whose answer was lost. */
  async #claim(
    { key, ...request }: Pick<Head, 'print' | 'caller' | 'id'> & { readonly key: Uint8Array },
    { rerunAfterCrash }: KeyedRequest,
    lost: Session[],
  ): Promise<Verdict> {
    const { store } = this.#context
    for (;;) {
      const session = await this.#session.open()
      const claim: Head = { ...request, by: text(session.fencingRow.key) }
      try {
        const result = await store.commit({
          comparisons: [session.fencingRow, { key, version: absent }],
          operations: [
            {
              kind: 'put',
              key,
              value: utf8(JSON.stringify(claim)),
              ttlMs: KEPT_MS,
            },
          ],
        })
        if (result.committed) return { kind: 'new', claim: { key, version: result.version, head: claim } }
        if (result.found[0] !== session.fencingRow.version)
          await this.#session.recoverFromMismatch(session, result.found[0])
      } catch (error) {
        if (!(error instanceof DureError && error.outcome === 'unknown')) throw error
        lost[0] = session
        await this.#session.fence(session)
      }
      const { exists, value, version } = await store.get(key)
      if (!exists) continue
      const { head, body } = decode(key, value)
      if (head.id === request.id) return { kind: 'new', claim: { key, version, head } }
      if ((head.caller ?? request.caller) !== request.caller) return { kind: 'other-caller' }
      if (head.print !== request.print) return { kind: 'other-request' }
      const verdict = await this.#judge(head, body)
      if (verdict.kind !== 'unknown' || !rerunAfterCrash) return verdict
      await store.commit({ comparisons: [{ key, version }], operations: [{ kind: 'delete', key }] })
    }
  }

  async #withdraw(session: Session, key: Uint8Array, id: string): Promise<void> {
    await this.#session.fence(session)
    const { exists, value, version } = await this.#context.store.get(key)
    if (exists && decode(key, value).head.id === id)
      await this.#context.store.delete(key, { ifVersion: version })
  }

  async #judge(head: Head, body: Uint8Array): Promise<Verdict> {
    if (head.status !== undefined) {
      if (head.headers === undefined) return { kind: 'not-kept' }
      return { kind: 'answered', answer: { status: head.status, headers: head.headers, body } }
    }
    const { exists } = await this.#context.store.get(utf8(head.by))
    return { kind: exists ? 'running' : 'unknown' }
  }

  /** Keeps the answer; of one that is too large only that it was given. */
  async keep({ key, version, head }: Claimed, { status, headers, body }: KeptAnswer): Promise<void> {
    const whole = encode({ ...head, status, headers }, body)
    const value = whole.length > limits.valueBytesMax ? encode({ ...head, status }) : whole
    const write = () => this.#context.store.put(key, value, { ifVersion: version, ttlMs: KEPT_MS })
    // Whoever asked gets the answer all the same; who asks again is told that it is running until it is kept.
    await this.#persist(write)
  }

  /** Resolves after the first attempt, and retries transient errors in the background. Never rejects. */
  #persist(write: () => Promise<unknown>): Promise<void> {
    const { clock } = this.#context.runtime
    const untilMs = clock.monotonicMs() + RETRY_MS
    const attempted = withResolvers<void>()
    const giveUp = new AbortController()
    const attempt = async (): Promise<void> => {
      try {
        await write()
      } catch (error) {
        if (clock.monotonicMs() >= untilMs) giveUp.abort()
        // The row has changed: an earlier attempt committed after its timeout, or another process took the request over.
        if (!hasCode(error, 'comparison-failed')) throw error
      } finally {
        attempted.resolve()
      }
    }
    this.#task.retry(giveUp.signal, attempt).catch((err: unknown) => {
      logOf(this.#context).error(
        { event: 'response-not-stored', where: 'idempotent', err },
        `idempotent: the outcome of a request was not recorded, so its retries get 409: ${errorText(err)}`,
      )
    })
    return attempted.promise
  }

  /** Nothing was done: whoever asks again is answered anew. */
  async forget({ key, version }: Claimed): Promise<void> {
    await this.#persist(() => this.#context.store.delete(key, { ifVersion: version }))
  }
}

function decode(key: Uint8Array, value: Uint8Array): { readonly head: Head; readonly body: Uint8Array } {
  const end = value.indexOf(NEW_LINE)
  try {
    const head = JSON.parse(text(end === -1 ? value : value.subarray(0, end))) as Head
    if (typeof head.print !== 'string' || typeof head.by !== 'string')
      throw new TypeError('a field is missing')
    return { head, body: value.subarray(end + 1) }
  } catch (cause) {
    throw new DureError('corrupt', `the row ${JSON.stringify(text(key))} is not the record of a request`, {
      cause,
    })
  }
}

const encode = (head: Head, body: Uint8Array = new Uint8Array(0)): Uint8Array =>
  concatBytes([utf8(JSON.stringify(head)), Uint8Array.of(NEW_LINE), body])

const printOf = ({ method, path, body }: KeyedRequest): string =>
  `${method} ${path} ${body.length} ${checksum(body).toString(36)}`
