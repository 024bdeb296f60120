import type { CacheEntryOptions } from '../../../src/blocks/cache/entry-options.ts'
import { LIVENESS_TIMEOUT_MS } from '../../../src/blocks/core/block-context.ts'
import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import type { Process } from '../harness/world.ts'

/** `line` is a line of the trace, which also orders the events of one millisecond. */
interface Event {
  readonly key: string
  readonly line: number
  readonly atMs: number
}

/** A computation, or a `set`. Its value, or its error, is its line. */
export interface Source extends Event, CacheEntryOptions {
  readonly process?: Process
  /** When the lookup that started the computation was called. */
  readonly calledAtMs?: number
  endedAtMs: number
}

export interface Lookup extends Event, Pick<CacheEntryOptions, 'tags'> {
  readonly process: Process
  outcome?: { readonly value: number } | { readonly error: unknown }
}

export interface History {
  readonly options: Record<'ttlMs' | 'staleMs' | 'localMs' | 'computeTimeoutMs', number>
  readonly sources: Source[]
  readonly lookups: Lookup[]
  readonly invalidations: Event[]
  /** The `key` of each is a tag. */
  readonly tagInvalidations: Event[]
  /** The processes that have had an outage. They are exempt, but must not affect the others. */
  readonly disconnected: Set<Process>
  skewMs: number
}

function* results({ lookups, sources }: History): Generator<[Lookup, Source]> {
  for (const lookup of lookups) {
    const { outcome } = lookup
    if (outcome && 'value' in outcome) yield [lookup, sources.find(({ line }) => line === outcome.value)!]
  }
}

const hasSourceBefore = ({ sources }: History, key: string, line: number): boolean =>
  sources.some((source) => source.key === key && source.line < line)

/** Whether the caller has met two computations of other processes. It does not wait for the second. */
function hasMetTwo({ sources, disconnected }: History, own: Source): boolean {
  const met = sources.filter(({ key, process, atMs, endedAtMs }) => {
    if (key !== own.key || process === undefined || process === own.process) return false
    // The claim of a process that cannot release it has to expire.
    const expiryMs = process.state === 'gone' || disconnected.has(process) ? LIVENESS_TIMEOUT_MS : 0
    return atMs <= own.atMs && endedAtMs + expiryMs >= own.calledAtMs!
  })
  return met.length >= 2
}

export const guarantees = defineGuarantees<History>('cache', {
  *'a lookup returns a value of its key that has not expired'(history) {
    const { ttlMs, staleMs } = history.options
    for (const [{ key, line, atMs }, source] of results(history)) {
      yield APPLIED
      if (source?.key !== key || atMs - source.endedAtMs > (source.ttlMs ?? ttlMs) + staleMs + history.skewMs)
        yield `lookup ${line} returned ${source?.line}`
    }
  },
  *'no lookup returns an invalidated value'(history) {
    for (const [lookup, source] of results(history)) {
      if (history.disconnected.has(lookup.process)) continue
      for (const { key, line, atMs } of history.invalidations) {
        if (key !== lookup.key || line >= lookup.line || lookup.atMs - atMs < history.options.localMs)
          continue
        if (hasSourceBefore(history, key, line)) yield APPLIED
        if (source.line < line)
          yield `lookup ${lookup.line} returned ${source.line} after invalidation ${line}`
      }
    }
  },
  *'no lookup returns a value from before the invalidation of a tag'(history) {
    for (const [lookup, source] of results(history)) {
      // In an outage, a lookup may join a computation of its own process. It is never served a stored value.
      const isJoined = source.process === lookup.process && source.endedAtMs >= lookup.atMs
      if (isJoined && history.disconnected.has(lookup.process)) continue
      const tags = [...(source.tags ?? []), ...(lookup.tags ?? [])]
      for (const { key: tag, line } of history.tagInvalidations) {
        if (!tags.includes(tag) || line >= lookup.line) continue
        if (hasSourceBefore(history, lookup.key, line)) yield APPLIED
        if (source.line < line)
          yield `lookup ${lookup.line} returned ${source.line} after invalidation ${line}`
      }
    }
  },
  *'one computation runs at a time'(history) {
    const { sources, invalidations, tagInvalidations, disconnected } = history
    const claimed = sources.filter(
      (source) => source.process && !disconnected.has(source.process) && !hasMetTwo(history, source),
    )
    for (const first of claimed) {
      const next = claimed.find(({ key, line }) => key === first.key && line > first.line)
      const fences = [
        ...invalidations.filter(({ key }) => key === first.key),
        ...tagInvalidations.filter(({ key: tag }) => first.tags?.includes(tag)),
      ]
      const mustWait = (later: Event): boolean =>
        later.atMs < first.endedAtMs && !fences.some(({ line }) => first.line < line && line < later.line)
      for (const lookup of history.lookups)
        if (
          lookup.key === first.key &&
          lookup.line > first.line &&
          !disconnected.has(lookup.process) &&
          mustWait(lookup)
        )
          yield APPLIED
      if (next !== undefined && mustWait(next)) yield `computation ${next.line} began during ${first.line}`
    }
  },
  *'a lookup fails with neither a cached error nor an outage'({ lookups, sources }) {
    for (const { outcome, line, atMs } of lookups) {
      if (outcome === undefined || 'value' in outcome) continue
      const isCurrent = sources.some((source) => source.line === outcome.error && source.endedAtMs >= atMs)
      if (/computeTimeoutMs|aborted|closed/.test(`${outcome.error}`)) continue
      yield APPLIED
      if (!isCurrent) yield `lookup ${line} failed with ${outcome.error}`
    }
  },
})
