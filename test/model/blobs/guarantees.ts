import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import type { Operation, Setup } from './generator.ts'

/** The lines of the trace at which a call began and ended. A call whose process crashed never ends. */
interface Span {
  readonly key: string
  readonly from: number
  to: number
}

export interface Put extends Span, Pick<Extract<Operation, { kind: 'put' }>, 'end' | 'options'> {
  readonly content: Buffer
  readonly startMs: number
  /** `stored`, or the code of the error. */
  outcome?: string
}

export interface Read extends Span {
  readonly start: number
  /** The index of the put that `get` found. */
  readonly found: number | undefined
  readonly atMs: number
  tookMs?: number
  /** The bytes, or the code of the error. */
  outcome?: Uint8Array | string
}

export interface History extends Setup {
  readonly puts: Put[]
  readonly reads: Read[]
  readonly deletions: Span[]
  /** The size of all chunks minus that of all blobs, once everything was due. */
  surplusBytes: number
}

const hasFailed = ({ outcome = 'stored' }: Put): boolean => outcome !== 'stored'

export const guarantees = defineGuarantees<History>('blobs', {
  *'get finds the latest blob'({ puts, reads, deletions }) {
    for (const { key, from, to, found, atMs } of reads) {
      const candidates = puts.filter((put) => put.key === key && !hasFailed(put))
      const removals = [{ from: 0, to: 0 }, ...deletions.filter((deletion) => deletion.key === key)]
      const expired = candidates.filter(
        ({ startMs, options }) => startMs + (options.ttlMs ?? Infinity) <= atMs,
      )
      const causes =
        found === undefined ? [...removals, ...expired] : candidates.filter((put) => put === puts[found])
      const before = [...candidates, ...removals].filter((write) => write.to < from)
      if (candidates.some((put) => put.to < from)) yield APPLIED
      if (!causes.some((cause) => cause.from < to && before.every((write) => write.from <= cause.to)))
        yield `the get of ${key} in line ${from} found put ${found}`
    }
  },
  *'a reader gets the bytes of its version, at least during the grace period'({
    puts,
    reads,
    graceMs = 60_000,
  }) {
    for (const { found, outcome, start, tookMs } of reads) {
      if (found === undefined || (outcome === 'snapshot-expired' && tookMs! >= graceMs)) continue
      yield APPLIED
      if (typeof outcome === 'string') yield `reading put ${found} failed after ${tookMs} ms: ${outcome}`
      else if (!puts[found]!.content.subarray(start).equals(outcome!)) yield `put ${found} has other bytes`
    }
  },
  *'a put fails only with its source, after a stall, or when it is resumed'({ puts, resumeMs = 3_600_000 }) {
    for (const [id, put] of puts.entries()) {
      const { key, from, to, outcome, end } = put
      const rivals = puts.filter(
        (other) => other !== put && other.key === key && other.from < to && other.to > from,
      )
      const mayBeLost = end.pauseMs >= resumeMs || rivals.some(({ options }) => options.resume)
      const allowed = [undefined, end.throws ? 'source' : 'stored', mayBeLost && 'lease-lost']
      if (outcome !== undefined && !mayBeLost) yield APPLIED
      if (!allowed.includes(outcome)) yield `put ${id} ended as ${outcome}`
    }
  },
  *'only the chunks of current blobs remain'({ puts, surplusBytes }) {
    // Of two puts of one key, at least one is not current.
    if (new Set(puts.map(({ key }) => key)).size < puts.length) yield APPLIED
    if (surplusBytes !== 0) yield `the chunks have ${surplusBytes} bytes more than the blobs`
  },
})
