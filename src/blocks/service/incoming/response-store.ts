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
const TTL_MS = 24 * 60 * 60_000
/** How long a write is retried in the background. This bounds the responses that are held in memory during an outage. */
const RETRY_MS = 5 * 60_000
const NEW_LINE = 10

export interface StoredResponse {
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
export type ClaimResult =
  | { readonly kind: 'new'; readonly claim: KeyClaim }
  | { readonly kind: 'stored'; readonly response: StoredResponse }
  /** The request is still being handled. */
  | { readonly kind: 'running' }
  /** The process that was handling the request has crashed. The request may have taken effect. */
  | { readonly kind: 'unknown' }
  /** The request was handled, but its response was too large to store. */
  | { readonly kind: 'too-large' }
  /** The key was used for a different request. */
  | { readonly kind: 'other-request' }
  | { readonly kind: 'other-caller' }

export interface KeyClaim {
  readonly key: Uint8Array
  readonly version: Version
  readonly header: RowHeader
}

/** The first line of a row, stored as JSON. The response body follows it. */
interface RowHeader {
  /** The fingerprint of the request: its method, its path, and the length and checksum of its body. */
  readonly print: string
  /** Absent from rows that an earlier release wrote. */
  readonly caller?: string
  /** The fencing row key of the session that is handling the request. */
  readonly by: string
  /** Identifies the claim, so that a commit with an unknown outcome can be recognized afterwards. */
  readonly id: string
  readonly status?: number
  readonly headers?: StoredResponse['headers']
}

/**
 * Stores one response per idempotency key. The key is claimed before the handler runs, and the response then replaces
 * the claim. The claim of a crashed process is taken over only with `rerunAfterCrash`, because its handler may have
 * taken effect.
 */
export class ResponseStore {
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

  async claim(request: KeyedRequest): Promise<ClaimResult> {
    const key = utf8(`+request\0${request.service}\0${request.key}`)
    const print = requestFingerprint(request)
    const id = this.#context.runtime.random.id().toString(36)
    const inDoubt: Session[] = []
    try {
      return await this.#claim({ key, print, caller: request.caller, id }, request, inDoubt)
    } catch (error) {
      // The handler will not run, so a claim that may have been committed has to be withdrawn.
      const [session] = inDoubt
      if (session !== undefined) void this.#persist(() => this.#withdraw(session, key, id))
      throw error
    }
  }

  /** Records in `inDoubt` the session of a commit whose outcome is unknown. */
  async #claim(
    { key, ...request }: Pick<RowHeader, 'print' | 'caller' | 'id'> & { readonly key: Uint8Array },
    { rerunAfterCrash }: KeyedRequest,
    inDoubt: Session[],
  ): Promise<ClaimResult> {
    const { store } = this.#context
    for (;;) {
      const session = await this.#session.open()
      const claim: RowHeader = { ...request, by: text(session.fencingRow.key) }
      try {
        const result = await store.commit({
          comparisons: [session.fencingRow, { key, version: absent }],
          operations: [
            {
              kind: 'put',
              key,
              value: utf8(JSON.stringify(claim)),
              ttlMs: TTL_MS,
            },
          ],
        })
        if (result.committed) return { kind: 'new', claim: { key, version: result.version, header: claim } }
        if (result.found[0] !== session.fencingRow.version)
          await this.#session.recoverFromMismatch(session, result.found[0])
      } catch (error) {
        if (!(error instanceof DureError && error.outcome === 'unknown')) throw error
        inDoubt[0] = session
        await this.#session.fence(session)
      }
      const { exists, value, version } = await store.get(key)
      if (!exists) continue
      const { header, body } = decode(key, value)
      if (header.id === request.id) return { kind: 'new', claim: { key, version, header } }
      if ((header.caller ?? request.caller) !== request.caller) return { kind: 'other-caller' }
      if (header.print !== request.print) return { kind: 'other-request' }
      const result = await this.#classify(header, body)
      if (result.kind !== 'unknown' || !rerunAfterCrash) return result
      await store.commit({ comparisons: [{ key, version }], operations: [{ kind: 'delete', key }] })
    }
  }

  async #withdraw(session: Session, key: Uint8Array, id: string): Promise<void> {
    await this.#session.fence(session)
    const { exists, value, version } = await this.#context.store.get(key)
    if (exists && decode(key, value).header.id === id)
      await this.#context.store.delete(key, { ifVersion: version })
  }

  async #classify(header: RowHeader, body: Uint8Array): Promise<ClaimResult> {
    if (header.status !== undefined) {
      if (header.headers === undefined) return { kind: 'too-large' }
      return { kind: 'stored', response: { status: header.status, headers: header.headers, body } }
    }
    const { exists } = await this.#context.store.get(utf8(header.by))
    return { kind: exists ? 'running' : 'unknown' }
  }

  /** Replaces the claim with the response. If the response is too large, only its status is stored. */
  async save({ key, version, header }: KeyClaim, { status, headers, body }: StoredResponse): Promise<void> {
    const whole = encode({ ...header, status, headers }, body)
    const value = whole.length > limits.valueBytesMax ? encode({ ...header, status }) : whole
    const write = () => this.#context.store.put(key, value, { ifVersion: version, ttlMs: TTL_MS })
    // The caller gets the response even if the write fails. Until it succeeds, retries get a 409.
    await this.#persist(write)
  }

  /** Resolves after the first attempt, and retries transient errors in the background. Never rejects. */
  #persist(write: () => Promise<unknown>): Promise<void> {
    const { clock } = this.#context.runtime
    const untilMs = clock.monotonicMs() + RETRY_MS
    const attempted = withResolvers<void>()
    const stop = new AbortController()
    const attempt = async (): Promise<void> => {
      try {
        await write()
      } catch (error) {
        if (clock.monotonicMs() >= untilMs) stop.abort()
        // The row has changed: an earlier attempt committed after its timeout, or another process took the request over.
        if (!hasCode(error, 'comparison-failed')) throw error
      } finally {
        attempted.resolve()
      }
    }
    this.#task.retry(stop.signal, attempt).catch((err: unknown) => {
      logOf(this.#context).error(
        { event: 'response-not-stored', where: 'idempotent', err },
        `idempotent: the outcome of a request was not recorded, so its retries get 409: ${errorText(err)}`,
      )
    })
    return attempted.promise
  }

  /** Deletes the claim of a request that was not processed, so that a retry runs the handler again. */
  async release({ key, version }: KeyClaim): Promise<void> {
    await this.#persist(() => this.#context.store.delete(key, { ifVersion: version }))
  }
}

function decode(
  key: Uint8Array,
  value: Uint8Array,
): { readonly header: RowHeader; readonly body: Uint8Array } {
  const end = value.indexOf(NEW_LINE)
  try {
    const header = JSON.parse(text(end === -1 ? value : value.subarray(0, end))) as RowHeader
    if (typeof header.print !== 'string' || typeof header.by !== 'string')
      throw new TypeError('a field is missing')
    return { header, body: value.subarray(end + 1) }
  } catch (cause) {
    throw new DureError('corrupt', `the row ${JSON.stringify(text(key))} is not a valid request record`, {
      cause,
    })
  }
}

const encode = (header: RowHeader, body: Uint8Array = new Uint8Array(0)): Uint8Array =>
  concatBytes([utf8(JSON.stringify(header)), Uint8Array.of(NEW_LINE), body])

const requestFingerprint = ({ method, path, body }: KeyedRequest): string =>
  `${method} ${path} ${body.length} ${checksum(body).toString(36)}`
