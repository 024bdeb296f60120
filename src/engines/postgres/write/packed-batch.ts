import { text } from '../../../foundation/bytes.ts'
import type { Operation, Transaction } from '../../../ports/key-value/key-value-store.ts'
import type { CommitResponse } from './commit-response.ts'
import { isUnindexed, packCommit } from './packed-commit.ts'

export interface BatchedRequest {
  readonly json: string
  /** See `blindPutsOf`. */
  readonly puts?: readonly Operation[] | undefined
}

/** One request to the server, and the responses of the callers that share it. */
interface Packed {
  readonly json: string
  readonly decode: (response: CommitResponse) => CommitResponse[]
}

/** Returns the operations of a commit that has no condition and only puts internal rows, as the `add` of a job does. */
export function blindPutsOf({
  operations,
  comparisons = [],
  ranges = [],
  idempotencyKey,
}: Transaction): readonly Operation[] | undefined {
  if (comparisons.length > 0 || ranges.length > 0 || idempotencyKey !== undefined) return undefined
  const isPlainPut = (each: Operation): boolean =>
    each.kind === 'put' && each.lease === undefined && isUnindexed(each.key)
  return operations.every(isPlainPut) ? operations : undefined
}

/**
 * Encodes a batch. Consecutive commits of blind puts share one packed request, so the server runs its statements once for
 * all of them. Each still gets a version of its own.
 */
export function packBatch(requests: readonly BatchedRequest[]): {
  readonly json: string
  readonly decode: (responses: readonly CommitResponse[]) => CommitResponse[]
} {
  const parts = runsOf(requests).flatMap(
    (run) => packRun(run) ?? run.map(({ json }): Packed => ({ json, decode: (response) => [response] })),
  )
  return {
    json: `[${parts.map(({ json }) => json).join()}]`,
    decode: (responses) => parts.flatMap(({ decode }, at) => decode(responses[at]!)),
  }
}

/** Splits a batch into runs of commits with equally many puts, and no common key. Any other request is a run of its own. */
function runsOf(requests: readonly BatchedRequest[]): BatchedRequest[][] {
  const runs: BatchedRequest[][] = []
  const written = new Set<string>()
  for (const request of requests) {
    const keys = request.puts?.map(({ key }) => text(key)) ?? []
    const hasSameSize = keys.length > 0 && keys.length === runs.at(-1)?.[0]?.puts?.length
    if (!hasSameSize || keys.some((key) => written.has(key))) {
      runs.push([])
      written.clear()
    }
    runs.at(-1)!.push(request)
    for (const key of keys) written.add(key)
  }
  return runs
}

function packRun(run: readonly BatchedRequest[]): Packed | undefined {
  if (run.length === 1) return undefined
  const rowsEach = run[0]!.puts!.length
  const packed = packCommit({ operations: run.flatMap(({ puts }) => puts!) }, rowsEach)
  if (packed === undefined) return undefined
  return {
    json: packed.request,
    decode(response) {
      const { existed } = packed.decode(response)
      return run.map((_, at) => ({
        committed: true,
        version: response.firstVersion! + at,
        existed: existed!.slice(at * rowsEach, (at + 1) * rowsEach),
      }))
    },
  }
}
