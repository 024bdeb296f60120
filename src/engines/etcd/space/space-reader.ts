import type { QuotaReport } from '../../../ports/key-value/store-space.ts'
import type { Call } from '../../core/call.ts'
import { grpc } from '../connection/grpc-status.ts'
import { FULL_ADVICE, SPACE_ADVICE } from '../connection/to-dure-error.ts'
import type { Endpoint } from '../options.ts'
import { RequestRejected, type Rpc } from '../rpc.ts'
import {
  decodeHasSpaceAlarm,
  decodeStatus,
  encodeGetAlarms,
  encodeStatus,
  type Status,
} from '../wire/control-messages.ts'
import { scrapeSpace, type Usage } from './scrape-space.ts'

/** The share of the quota from which etcd is nearly full. The shipped alert has the same threshold. */
const NEARLY_FULL = 0.8
/** How long a member's metrics are reused. They are too large to read for each readiness probe. */
const SCRAPE_INTERVAL_MS = 60_000

/** Reads whether etcd is full, and the size and quota of the member in use. */
export class SpaceReader {
  readonly #rpc: Rpc
  readonly #closed = new AbortController()
  readonly #scrapes = new Map<Endpoint, { readonly atMs: number; readonly usage: Promise<Usage> }>()

  constructor(rpc: Rpc) {
    this.#rpc = rpc
  }

  async read(call: Call): Promise<QuotaReport> {
    const status = await this.#readStatus(call)
    const isFull =
      status?.errors.some((error) => error.includes('NOSPACE')) ??
      decodeHasSpaceAlarm(await this.#rpc.request(call, '/etcdserverpb.Maintenance/Alarm', encodeGetAlarms()))
    if (!isFull && status?.errors.length)
      throw call.error('unavailable', `etcd reports "${status.errors.join('; ')}": see the member's log`)
    // The status has the quota only since etcd 3.6.
    const scraped = status?.quotaBytes === undefined ? await this.#scrape(call) : undefined
    return reportOf(isFull, {
      sizeBytes: status?.sizeBytes ?? scraped?.sizeBytes,
      quotaBytes: status?.quotaBytes ?? scraped?.quotaBytes,
    })
  }

  close(): void {
    this.#closed.abort()
  }

  /** Resolves to undefined if this release of etcd shows its status only to the root role. */
  async #readStatus(call: Call): Promise<Status | undefined> {
    try {
      return decodeStatus(await this.#rpc.request(call, '/etcdserverpb.Maintenance/Status', encodeStatus()))
    } catch (error) {
      if (error instanceof RequestRejected && error.ended.status === grpc.permissionDenied) return undefined
      throw error
    }
  }

  async #scrape(call: Call): Promise<Usage | undefined> {
    const endpoint = this.#rpc.connections.inUse?.endpoint
    if (endpoint === undefined) return undefined
    const nowMs = performance.now()
    let scrape = this.#scrapes.get(endpoint)
    if (scrape === undefined || nowMs - scrape.atMs >= SCRAPE_INTERVAL_MS) {
      // A port that serves only gRPC has no metrics. The figures are then omitted, and the alarm is still reported.
      scrape = { atMs: nowMs, usage: scrapeSpace(endpoint, this.#closed.signal).catch(() => ({})) }
      this.#scrapes.set(endpoint, scrape)
    }
    const scraped = await call.waitForShared(scrape.usage)
    return scraped !== undefined && 'value' in scraped ? scraped.value : undefined
  }
}

function reportOf(isFull: boolean, { sizeBytes, quotaBytes = 0 }: Usage): QuotaReport {
  const space = {
    isFull,
    ...(sizeBytes !== undefined && { sizeBytes }),
    ...(quotaBytes > 0 && { quotaBytes }),
  }
  if (isFull) return { space, warning: `etcd is full, and refuses new data: ${FULL_ADVICE}` }
  const share = quotaBytes > 0 ? (sizeBytes ?? 0) / quotaBytes : 0
  if (share < NEARLY_FULL) return { space }
  const used = `etcd has used ${Math.floor(share * 100)}% of its storage quota`
  return { space, warning: `${used}, beyond which it refuses new data: ${SPACE_ADVICE}` }
}
