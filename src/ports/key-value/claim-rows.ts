import { backoffMs } from '../../foundation/backoff.ts'
import { concatBytes, prefixEnd } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { ClaimRequest, ClaimResult, ClaimSource } from './claim.ts'
import type { Append, CallOptions, KeyRange, KeyValueStore, Operation, StoredRow } from './key-value-store.ts'
import { limits } from './limits.ts'
import { validateClaim } from './validation.ts'
import { absent, type Version } from './version.ts'

const TIMEOUT_MS = 5_000
/**
 * The maximum number of rows that an emulated claim moves in one commit. Each row takes two operations, a delete and a
 * put, and etcd needs one more operation to deduplicate the commit.
 */
const ROWS_MAX = limits.commitOperationsMax / 2 - 1
/** Lower bound on the page size, so that a run of skipped rows does not cost one request per row. */
const PAGE_ROWS_MIN = 16
/**
 * The maximum backoff after another client has claimed the same rows first, as a multiple of the failed attempt's
 * duration. That leaves time for about a dozen competing clients, whatever the store's latency. The backoff does not
 * grow with further conflicts, because clients that have waited longest would then lose to newcomers.
 */
const BACKOFF_ATTEMPTS = 32
const BACKOFF_MS_MAX = 500
/**
 * After this many attempts in which other clients took all its rows, a claim reads `READ_AHEAD` times as many rows as
 * it needs. This prevents starvation: after the next conflict it can claim the spare rows immediately, while its
 * competitors must read again.
 */
const LOSSES_BEFORE_READ_AHEAD = 2
const READ_AHEAD = 4

/** The part of a runtime that an emulated claim needs for its deadline and its backoff. */
export interface ClaimRuntime {
  readonly clock: { monotonicMs(): number }
  readonly random: { next(): number }
  timer(delayMs: number, fire: () => void): { cancel(): void }
}

type Store = Pick<KeyValueStore, 'range' | 'commit' | 'getMany'>

/** The rows that were read for one selection of a claim, in the order in which they may be claimed. */
interface Candidates {
  readonly rows: readonly (StoredRow & { readonly source: ClaimSource })[]
  /** Whether `rows` has all claimable rows of the selection's key ranges, because the read reached their end. */
  readonly isComplete: boolean
}

/** Calls `store.claim`, or emulates it on a store that lacks it. */
export function claimRows(
  store: KeyValueStore,
  request: ClaimRequest,
  options?: CallOptions,
  runtime?: ClaimRuntime,
): Promise<ClaimResult> {
  return store.claim?.(request, options) ?? claimOptimistically(store, request, options, runtime)
}

/**
 * Emulates `KeyValueStore.claim` with optimistic concurrency: reads candidate rows, then moves them to their new keys
 * in a commit that checks their versions. After a conflict it retries with the candidates that are still unclaimed; if
 * there are none, it backs off and reads again. Every conflict means that another writer succeeded, so concurrent
 * claims cannot livelock.
 *
 * Without a `runtime` it retries without a pause, and `timeoutMs` applies to each request instead of the whole call.
 */
export async function claimOptimistically(
  store: Store,
  request: ClaimRequest,
  options?: CallOptions,
  runtime?: ClaimRuntime,
): Promise<ClaimResult> {
  validateClaim(request, options)
  const nextOptions = optionsUntilDeadline(options, runtime)
  for (let losses = 0; ; losses++) {
    const startMs = runtime?.clock.monotonicMs() ?? 0
    const factor = losses < LOSSES_BEFORE_READ_AHEAD ? 1 : READ_AHEAD
    const candidates = await Promise.all(
      request.selections.map(async ({ sources, limit }) => {
        const count = Math.min(limit, ROWS_MAX) * factor
        return joined(
          await Promise.all(sources.map((each) => read(store, request, each, count, nextOptions))),
        )
      }),
    )
    if (candidates.every(({ rows }) => rows.length === 0)) return claimNothing(store, request, nextOptions())
    const result = await move(store, request, candidates, nextOptions)
    if (result !== undefined) return result
    if (runtime === undefined) continue
    const firstMs = Math.max(1, runtime.clock.monotonicMs() - startMs) * BACKOFF_ATTEMPTS
    const delayMs = backoffMs({ firstMs, maxMs: BACKOFF_MS_MAX, jitter: 'full' }, 0, runtime.random.next())
    await pause(runtime, delayMs, nextOptions())
  }
}

/** Returns a function that gives the options for the next request, or throws `timeout` once the deadline has passed. */
function optionsUntilDeadline(
  options: CallOptions | undefined,
  runtime: ClaimRuntime | undefined,
): () => CallOptions {
  const signal = options?.signal
  if (runtime === undefined) return () => ({ signal, timeoutMs: options?.timeoutMs })
  const totalMs = options?.timeoutMs ?? TIMEOUT_MS
  const deadlineMs = runtime.clock.monotonicMs() + totalMs
  return () => {
    const timeoutMs = deadlineMs - runtime.clock.monotonicMs()
    if (timeoutMs > 0) return { signal, timeoutMs }
    throw new DureError(
      'timeout',
      `no rows were claimed within ${totalMs} ms, because the store is slow or other clients claimed them first: retry`,
      { outcome: 'failed', retryable: true },
    )
  }
}

/** Reads the first `count` claimable rows of one source, which is a key range that the claim takes rows from. */
async function read(
  store: Store,
  request: ClaimRequest,
  source: ClaimSource,
  count: number,
  nextOptions: () => CallOptions,
): Promise<Candidates> {
  const rows: Candidates['rows'][number][] = []
  let sizeBytes = 0
  const pageSize = Math.max(count, PAGE_ROWS_MIN)
  for await (const row of store.range(rangeOfSource(source), { ...nextOptions(), pageSize })) {
    if (!isClaimable(row, source, request)) {
      // Call `nextOptions` only because it throws once the deadline has passed. The scan applies its timeout to each
      // page, so a long run of skipped rows could otherwise outlast the deadline.
      nextOptions()
      continue
    }
    rows.push({ ...row, source })
    sizeBytes += row.value.length
    if (rows.length === count || sizeBytes >= limits.claimBytesMax) return { rows, isComplete: false }
  }
  return { rows, isComplete: true }
}

/**
 * Concatenates the rows read from each source (key range) of a selection. Stops after the first source that was only
 * partly read, because that source's unread rows must be claimed before any rows of later sources.
 */
function joined(sources: readonly Candidates[]): Candidates {
  const last = sources.findIndex(({ isComplete }) => !isComplete)
  const usable = last === -1 ? sources : sources.slice(0, last + 1)
  return { rows: usable.flatMap(({ rows }) => rows), isComplete: last === -1 }
}

/**
 * Completes a claim that found no rows. Its comparisons must still be checked: with `getMany` if the store has it,
 * which avoids a write, and otherwise with an empty commit.
 */
async function claimNothing(store: Store, request: ClaimRequest, options: CallOptions): Promise<ClaimResult> {
  const { comparisons = [], selections } = request
  const keys = comparisons.map(({ key }) => key)
  if (keys.length > 0 && store.getMany !== undefined) {
    const found = (await store.getMany(keys, options)).map(({ version }) => version)
    if (comparisons.some(({ version }, i) => found[i] !== version)) return { committed: false, found }
  } else if (keys.length > 0) {
    const result = await store.commit({ comparisons, operations: [] }, options)
    if (!result.committed) return result
  }
  return {
    committed: true,
    version: absent,
    selected: selections.map(() => ({ rows: [], mayHaveMore: false })),
  }
}

/**
 * Claims candidate rows by moving them to their new keys, skipping any that another client has taken. Returns undefined
 * if the caller must read new candidates.
 */
async function move(
  store: Store,
  request: ClaimRequest,
  initial: readonly Candidates[],
  nextOptions: () => CallOptions,
): Promise<ClaimResult | undefined> {
  const { comparisons = [], label } = request
  let candidates = initial
  for (;;) {
    const chosen = choose(request, candidates)
    const rows = chosen.flat()
    if (rows.length === 0) return undefined
    const compared = [...comparisons, ...rows.map(({ key, version }) => ({ key, version }))]
    const operations = rows.flatMap((row) => operationsOfMove(row, row.source, label))
    const result = await store.commit({ comparisons: compared, operations }, nextOptions())
    if (result.committed) {
      const selected = candidates.map(({ rows, isComplete }, i) => ({
        rows: chosen[i]!.map(({ key, value }) => ({ key, value })),
        mayHaveMore: !isComplete || rows.length > chosen[i]!.length,
      }))
      return { committed: true, version: result.version, selected }
    }
    const found = result.found.slice(0, comparisons.length)
    if (comparisons.some(({ version }, i) => found[i] !== version)) return { committed: false, found }
    const taken = takenRows(rows, result.found.slice(comparisons.length))
    if (taken === undefined) return undefined
    candidates = candidates.map((each) => ({ ...each, rows: each.rows.filter((row) => !taken.has(row)) }))
  }
}

/**
 * After a failed commit, returns the rows that no longer exist because another client has claimed them. Returns
 * undefined if no row is missing, or if a row was rewritten; the caller must then read the rows again.
 */
function takenRows(rows: readonly StoredRow[], found: readonly Version[]): Set<StoredRow> | undefined {
  const taken = new Set<StoredRow>()
  for (const [i, row] of rows.entries()) {
    if (found[i] === absent) taken.add(row)
    else if (found[i] !== row.version) return undefined
  }
  return taken.size === 0 ? undefined : taken
}

/**
 * Chooses the rows that one commit moves. Rows are taken from the selections round-robin, so that one selection's
 * backlog cannot fill the commit. The first row is always taken, and further rows only while the total is within
 * `claimBytesMax`. This keeps the commit below etcd's request limit of 1.5 MiB.
 */
function choose({ selections }: ClaimRequest, candidates: readonly Candidates[]): Candidates['rows'][] {
  const counts = candidates.map(() => 0)
  let total = 0
  let sizeBytes = 0
  for (let turn = 0; turn < ROWS_MAX; turn++) {
    for (const [i, { rows }] of candidates.entries()) {
      const row = rows[turn]
      if (row === undefined || counts[i] !== turn || turn >= selections[i]!.limit) continue
      if (total === ROWS_MAX || (total > 0 && sizeBytes + row.value.length > limits.claimBytesMax)) continue
      counts[i] = turn + 1
      total++
      sizeBytes += row.value.length
    }
  }
  return candidates.map(({ rows }, i) => rows.slice(0, counts[i]))
}

/**
 * Sleeps for `delayMs`, but resolves early at the call's deadline or when the signal aborts. It never rejects: the
 * claim's next request reports the timeout or abort.
 */
function pause(runtime: ClaimRuntime, delayMs: number, { signal, timeoutMs }: CallOptions): Promise<void> {
  if (signal?.aborted) return Promise.resolve()
  return new Promise((resolve) => {
    const finish = (): void => {
      timer.cancel()
      signal?.removeEventListener('abort', finish)
      resolve()
    }
    const timer = runtime.timer(Math.min(delayMs, timeoutMs ?? delayMs), finish)
    signal?.addEventListener('abort', finish)
  })
}

export function rangeOfSource({ prefix, from, to }: ClaimSource): KeyRange {
  return {
    from: concatBytes([prefix, from]),
    to: to === undefined ? prefixEnd(prefix) : concatBytes([prefix, to]),
  }
}

/**
 * Whether a claim may take this row. It may not if the value contains the request's `skipMarker`, or if the row's new
 * key or value would exceed the size limits.
 */
export function isClaimable(
  { key, value }: StoredRow,
  { prefix, into }: ClaimSource,
  { label, skipMarker }: ClaimRequest,
): boolean {
  if (into.length + key.length - prefix.length > limits.keyBytesMax) return false
  if (label.length + value.length > limits.valueBytesMax) return false
  return skipMarker === undefined || !hasMarker(value, skipMarker)
}

export function operationsOfMove(
  { key, value }: StoredRow,
  { prefix, into }: ClaimSource,
  label: Uint8Array,
): Exclude<Operation, Append>[] {
  return [
    { kind: 'delete', key },
    {
      kind: 'put',
      key: concatBytes([into, key.subarray(prefix.length)]),
      value: concatBytes([label, value]),
    },
  ]
}

/** Whether the value contains the marker before its first newline. */
export function hasMarker(value: Uint8Array, marker: Uint8Array): boolean {
  const end = value.indexOf(0x0a)
  const firstLine = Buffer.from(value.buffer, value.byteOffset, end === -1 ? value.length : end)
  return firstLine.includes(Buffer.from(marker.buffer, marker.byteOffset, marker.length))
}
