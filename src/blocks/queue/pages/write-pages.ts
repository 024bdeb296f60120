import { text, utf8 } from '../../../foundation/bytes.ts'
import type { Operation } from '../../../ports/key-value/key-value-store.ts'
import {
  BUCKET_LENGTH,
  isPageable,
  PAGE_OUTCOMES_MAX,
  pageName,
  pageText,
} from '../../../ports/key-value/outcome-page.ts'
import { type JobContent, kindOf, rowKey } from '../job-rows.ts'

/** Fewer outcomes keep their own rows, which are found with one read. */
const PAGE_OUTCOMES_MIN = 4
const OUTCOME_BYTES_MAX = 320
/**
 * Keys take turns, so their jobs end far from the order of their ids, and a reader may have to search every page whose
 * ids share this many characters. These jobs were added within 36 ms.
 */
const KEYED_BUCKET_LENGTH = BUCKET_LENGTH + 1

/** The put of an `end` row that `withPages` may move into a page. It is also valid as it is. */
type PageablePut = Extract<Operation, { readonly kind: 'put' }> & {
  readonly queue: string
  readonly id: string
  /** Outcomes can share a page if this is equal. */
  readonly pageGroup: string
}

export const isPageablePut = (operation: Operation): operation is PageablePut => 'pageGroup' in operation

/**
 * Lets the outcome among the operations that end a job share its row, if the job leaves nothing else behind.
 * Nothing but a purge may change that outcome later, and only `findJob` and lists may need it.
 */
export function allowPage(
  queue: string,
  job: JobContent,
  operations: readonly Operation[],
): readonly Operation[] {
  const { id, group } = job
  // Any number of delayed jobs can have the same due time.
  const isScattered = group !== undefined && job.dueAt > job.addedAt
  if (job.isOnce || job.isMoved || isScattered || !isPageable(id)) return operations
  const [put, other] = operations.filter(isLeftBehind)
  if (put?.kind !== 'put' || other !== undefined || kindOf(put.key) !== 'end') return operations
  const { key, value, ttlMs } = put
  if (value.length > OUTCOME_BYTES_MAX) return operations
  const pageGroup = `${id.slice(0, group === undefined ? BUCKET_LENGTH : KEYED_BUCKET_LENGTH)} ${ttlMs}`
  const pageable: PageablePut = { kind: 'put', key, value, ttlMs, queue, id, pageGroup }
  return operations.with(operations.indexOf(put), pageable)
}

/** Turns and notices belong to the job's key. */
function isLeftBehind({ kind, key }: Operation): boolean {
  if (kind === 'delete') return false
  const rowKind = kindOf(key)
  return rowKind !== 'next' && rowKind !== 'new'
}

/** Replaces the outcomes that can share a row by pages. The operations are those of one commit, and of one queue. */
export function withPages(operations: readonly Operation[]): readonly Operation[] {
  if (operations.length < PAGE_OUTCOMES_MIN) return operations
  const result = operations.filter((operation) => !isPageablePut(operation))
  for (const puts of Map.groupBy(operations.filter(isPageablePut), (put) => put.pageGroup).values()) {
    for (let at = 0; at < puts.length; at += PAGE_OUTCOMES_MAX) {
      const some = puts.slice(at, at + PAGE_OUTCOMES_MAX)
      result.push(...(some.length < PAGE_OUTCOMES_MIN ? some : [putPage(some)]))
    }
  }
  return result
}

function putPage(puts: readonly PageablePut[]): Operation {
  const { queue, ttlMs } = puts[0]!
  const outcomes = puts.map(({ id, value }) => ({ id, json: text(value) }))
  return {
    kind: 'put',
    key: rowKey(queue, 'end', pageName(outcomes)),
    value: utf8(pageText(outcomes)),
    ttlMs,
  }
}

/** Returns a function that counts the operations that each further job adds to a commit, at most, after `withPages`. */
export function pagedCounter(): (operations: readonly Operation[]) => number {
  const sizes = new Map<string, number>()
  return (operations) => {
    const group = operations.find(isPageablePut)?.pageGroup
    if (group === undefined) return operations.length
    const earlier = sizes.get(group) ?? 0
    sizes.set(group, earlier + 1)
    return operations.length - (earlier % PAGE_OUTCOMES_MAX < PAGE_OUTCOMES_MIN - 1 ? 0 : 1)
  }
}
