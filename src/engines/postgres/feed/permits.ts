import { DureError } from '../../../foundation/errors.ts'
import type { HintedRow } from '../../../ports/key-value/hinted-row.ts'
import type { OfferTaker, Permit } from '../../../ports/key-value/job-offers.ts'
import type { StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { absent, isNewer, type Version } from '../../../ports/key-value/version.ts'
import { outsideTrace } from '../../../tracing/own-io.ts'
import { Call } from '../../core/call.ts'
import type { Connections } from '../connections.ts'
import { hexOf, storedRow } from '../entry-row.ts'
import { base64 } from '../requests.ts'
import { OFFER_MS } from '../schema/offers.ts'
import type { Rider, Writes } from '../write/writes.ts'
import { encodeHintedRows } from './hinted-rows.ts'

const CALL_MS = 5_000
const RETRY_MS = 1_000
/** A worker sends a batch only for a permit at most this often, because its next jobs may not be ones that can be offered. */
const OWN_BATCH_INTERVAL_MS = 1_000
/** How long a client takes no offers after it was too far from the server to accept one in time. */
const TOO_FAR_MS = 60_000

/** A permit that may be open on the server. */
interface Granted {
  readonly number: number
  readonly permit: Permit
  /** While it is `accepting`, a withdrawal would revoke the offer. Once it is `withdrawing`, offers are ignored. */
  state: 'open' | 'accepting' | 'withdrawing'
  /** An offer that has overtaken the response to the previous acceptance. */
  next: Version | undefined
  /** The latest offer that was accepted. The server would confirm it again, so a replay of its notification must stop here. */
  accepted: Version
}

interface Subscriber {
  readonly id: number
  readonly taker: OfferTaker
  granted: Granted | undefined
  lastNumber: number
  ownBatchAtMs: number
  hasEnded: boolean
}

/**
 * Keeps a permit open on the server for each subscribed worker that could start a job at once, and passes it the offers.
 * Grants and withdrawals ride on the store's batches: a worker stops being ready with a claim, and becomes ready with a completion.
 */
export class Permits {
  readonly #connections: Connections
  readonly #writes: Writes
  readonly #channel: string
  readonly #subscribers = new Map<number, Subscriber>()
  #lastNumber = 0
  #fastestAcceptMs = Number.POSITIVE_INFINITY
  #grantsFromMs = 0
  #retryTimer: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(connections: Connections, writes: Writes, channel: string) {
    this.#connections = connections
    this.#writes = writes
    this.#channel = channel
    writes.riders = () => this.#riders()
  }

  add(id: number, taker: OfferTaker): void {
    this.#subscribers.set(id, {
      id,
      taker,
      granted: undefined,
      lastNumber: 0,
      ownBatchAtMs: 0,
      hasEnded: false,
    })
  }

  end(id: number): void {
    const subscriber = this.#subscribers.get(id)
    if (subscriber === undefined) return
    subscriber.hasEnded = true
    if (subscriber.granted === undefined) this.#subscribers.delete(id)
    else if (subscriber.granted.state !== 'accepting') this.#withdraw(subscriber.granted)
  }

  /** The server closes the permit of a worker that it asks to claim. */
  noticeAssignment(id: number): void {
    const granted = this.#subscribers.get(id)?.granted
    if (granted?.state === 'open') granted.state = 'withdrawing'
  }

  /** See `HintSubscription.noticeIdle`. */
  noticeIdle(id: number): void {
    const subscriber = this.#subscribers.get(id)
    const nowMs = performance.now()
    if (subscriber === undefined || subscriber.granted !== undefined || nowMs < subscriber.ownBatchAtMs)
      return
    if (!this.#mayGrant(subscriber)) return
    subscriber.ownBatchAtMs = nowMs + OWN_BATCH_INTERVAL_MS
    void this.sendBatch()
  }

  /** An offer for an unknown permit is ignored. The server revokes it when it is overdue. */
  onOffer(number: number, version: Version): void {
    for (const subscriber of this.#subscribers.values()) {
      const { granted } = subscriber
      if (granted?.number !== number) continue
      if (granted.state === 'accepting') granted.next = version
      else if (granted.state === 'open' && subscriber.taker.isReady)
        this.#deliver(subscriber, granted, version)
      else this.#withdraw(granted)
    }
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#retryTimer)
  }

  #deliver(subscriber: Subscriber, granted: Granted, version: Version): void {
    if (!isNewer(version, granted.accepted)) return
    granted.state = 'accepting'
    let attempts = 0
    const accept = (ahead: readonly HintedRow[]): Promise<StoredRow | undefined> =>
      this.#accept(subscriber, granted, version, attempts++ === 0 ? ahead : undefined)
    if (!granted.permit.onOffer({ accept })) this.#withdraw(granted)
  }

  /** `ahead` is undefined if an earlier attempt may have been applied. This one then can neither refuse nor close the permit. */
  async #accept(
    subscriber: Subscriber,
    granted: Granted,
    version: Version,
    ahead: readonly HintedRow[] | undefined,
  ): Promise<StoredRow | undefined> {
    const connections = this.#connections
    const isLast = ahead !== undefined && !subscriber.taker.isReady
    const owner = [this.#channel, granted.number, `\\x${hexOf(granted.permit.label)}`]
    const valuesFor = (rows: readonly HintedRow[]): unknown[] => [
      ...owner,
      version,
      isLast,
      ...encodeHintedRows(rows),
    ]
    const startMs = performance.now()
    const [result] = await connections.queryVerified(new Call(CALL_MS), {
      text: (hasSeenCommits) =>
        `call ${connections.schema}.run_accept_offer($1, $2, $3, $4, $5 = ${hasSeenCommits}, $6::text::bigint[], $7::text::bytea[], null, null)`,
      values: valuesFor(ahead ?? []),
      resentValues: valuesFor([]),
      hasEffect: true,
    })
    const isAccepted = result!.hexkey !== null
    this.#fastestAcceptMs = Math.min(this.#fastestAcceptMs, performance.now() - startMs)
    if (isAccepted) {
      granted.accepted = version
      connections.seenCommits.saw(version)
    } else if (this.#fastestAcceptMs >= OFFER_MS) this.#grantsFromMs = performance.now() + TOO_FAR_MS
    const { next } = granted
    granted.next = undefined
    granted.state = 'open'
    if (isAccepted && isLast && next === undefined) this.#forget(subscriber, granted)
    else if (!isAccepted || subscriber.hasEnded || !subscriber.taker.isReady) this.#withdraw(granted)
    else if (next !== undefined) this.#deliver(subscriber, granted, next)
    return isAccepted ? storedRow({ ...result, version }) : undefined
  }

  /** The withdrawal also revokes an offer that has not been accepted. */
  #withdraw(granted: Granted): void {
    granted.state = 'withdrawing'
    void this.sendBatch()
  }

  #forget(subscriber: Subscriber, granted: Granted): void {
    if (subscriber.granted !== granted) return
    subscriber.granted = undefined
    if (subscriber.hasEnded) this.#subscribers.delete(subscriber.id)
  }

  /** Sends the pending grants and withdrawals. Like any batch, it also revokes the offers that are overdue. */
  async sendBatch(): Promise<void> {
    if (this.#isClosed) return
    try {
      await outsideTrace(() => this.#writes.drain(new Call(CALL_MS)))
    } catch (error) {
      // The worker's own requests report an outage. A withdrawal must get through, to learn whether an offer was lost.
      if (!(error instanceof DureError)) throw error
      if (this.#isClosed) return
      clearTimeout(this.#retryTimer)
      this.#retryTimer = setTimeout(() => {
        if ([...this.#subscribers.values()].some(({ granted }) => granted?.state === 'withdrawing'))
          void this.sendBatch()
      }, RETRY_MS).unref()
    }
  }

  #riders(): Rider[] {
    const riders: Rider[] = []
    for (const subscriber of this.#subscribers.values()) {
      // The server makes no offers to a session that has ended, and revokes those that it has made, unless a restart has lost them.
      if (subscriber.granted?.permit.signal.aborted) {
        subscriber.granted.permit.onLost()
        this.#forget(subscriber, subscriber.granted)
      }
      const { granted, taker } = subscriber
      if (granted === undefined) {
        if (this.#mayGrant(subscriber)) riders.push(this.#grant(subscriber))
      } else if (granted.state === 'withdrawing' || (granted.state === 'open' && !taker.isReady))
        riders.push(this.#withdrawal(subscriber, granted))
    }
    return riders
  }

  #mayGrant({ hasEnded, taker }: Subscriber): boolean {
    return !hasEnded && taker.isReady && performance.now() >= this.#grantsFromMs
  }

  #grant(subscriber: Subscriber): Rider {
    const permit = subscriber.taker.grant()
    const [replaces, number] = [subscriber.lastNumber, ++this.#lastNumber]
    subscriber.lastNumber = number
    subscriber.granted = { number, permit, state: 'open', next: undefined, accepted: absent }
    const { limitsVersion } = permit
    const fence = [base64(permit.fencingRow.key), permit.fencingRow.version]
    return {
      json: this.#request(subscriber, {
        permit: number,
        replaces,
        label: base64(permit.label),
        fence,
        limitsVersion,
      }),
    }
  }

  #withdrawal(subscriber: Subscriber, granted: Granted): Rider {
    granted.state = 'withdrawing'
    return {
      json: this.#request(subscriber, { permit: granted.number }),
      onResponse: ({ isLost }) => {
        this.#forget(subscriber, granted)
        if (isLost) granted.permit.onLost()
      },
    }
  }

  #request({ id }: Subscriber, fields: object): string {
    return JSON.stringify({ channel: this.#channel, subscription: id, ...fields })
  }
}
