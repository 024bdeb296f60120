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

/** How long a stored response can be replayed. */
const KEPT_MS = 24 * 60 * 60_000
/** How long a write is retried in the background. This bounds the responses that are held in memory during an outage. */
const RETRY_MS = 5 * 60_000
const NEW_LINE = 10

export interface KeptAnswer {
  readonly status: number
  readonly headers: readonly (readonly [string, string])[]
  readonly body: Uint8Array
}

/** A framework-independent view of a request that has an idempotency key. */
export interface KeyedRequest {
  readonly key: string
  /** A hash of the caller's identity, or '' for an anonymous caller. Only that caller gets the stored response. */
  readonly caller: string
  /** The name of the called service, because several services may share a store. */
  readonly service: string
  /** Whether the claim of a crashed process may be taken over. */
  readonly rerunAfterCrash: boolean
  readonly method: string
  readonly path: string
  readonly body: Uint8Array
}

/** The result of an attempt to claim an idempotency key. */
export type Verdict =
  | { readonly kind: 'new'; readonly claim: Claimed }
  | { readonly kind: 'answered'; readonly answer: KeptAnswer }
  /** The request is still being handled. */
  | { readonly kind: 'running' }
  /** The process that was handling the request has crashed. The request may have taken effect. */
  | { readonly kind: 'unknown' }
  /** The request was handled, but its response was too large to store. */
  | { readonly kind: 'not-kept' }
  /** The key was used for a different request. */
  | { readonly kind: 'other-request' }
  | { readonly kind: 'other-caller' }

export interface Claimed {
  readonly key: Uint8Array
  readonly version: Version
  readonly head: Head
}

/** The first line of a row, stored as JSON. The response body follows it. */
interface Head {
  /** The fingerprint of the request: its method, its path, and the length and checksum of its body. */
  readonly print: string
  /** Absent from rows that an earlier release wrote. */
  readonly caller?: string
  /** The fencing row key of the session that is handling the request. */
  readonly by: string
  /** Identifies the claim, so that a commit with an unknown outcome can be recognized afterwards. */
  readonly id: string
  readonly status?: number
  readonly headers?: KeptAnswer['headers']
}

/**
 * Stores one response per idempotency key. The key is claimed before the handler runs, and the response then replaces
 * the claim. The claim of a crashed process is taken over only with `rerunAfterCrash`, because its handler may have
 * taken effect.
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
      // The handler will not run, so a claim that may have been committed has to be withdrawn.
      const [session] = lost
      if (session !== undefined) void this.#persist(() => this.#withdraw(session, key, id))
      throw error
    }
  }

  /** Records in `inDoubt` the session of a commit whose outcome is unknown. */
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

  /** Replaces the claim with the response. If the response is too large, only its status is stored. */
  async keep({ key, version, head }: Claimed, { status, headers, body }: KeptAnswer): Promise<void> {
    const whole = encode({ ...head, status, headers }, body)
    const value = whole.length > limits.valueBytesMax ? encode({ ...head, status }) : whole
    const write = () => this.#context.store.put(key, value, { ifVersion: version, ttlMs: KEPT_MS })
    // The caller gets the response even if the write fails. Until it succeeds, retries get a 409.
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

  /** Deletes the claim of a request that was not processed, so that a retry runs the handler again. */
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
