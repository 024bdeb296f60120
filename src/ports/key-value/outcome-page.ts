import { text } from '../../foundation/bytes.ts'

// The format of a page: one row with the outcomes of several jobs. The queue and PostgreSQL's SQL both use it.
//
// name:  the bucket, `PAGE_MARK`, the inverted bound of the last id, and the bound of the first id
// value: for each job, a line with its id, a space, and the value that its own row would have.
//        After a purge, a last line has the time at which the page expires.

/** The digits of a generated job id, in ascending order. */
export const ID_DIGITS = '0123456789abcdefghijklmnopqrstuvwxyz'
export const INVERTED_DIGITS = [...ID_DIGITS].reverse().join('')
/** The length of a generated id, without the hash of a key. */
export const ID_LENGTH = 21
/** The ids of a page share this many characters, their *bucket*. Its jobs were due within 1.3 seconds. */
export const BUCKET_LENGTH = 7
/** It sorts a bucket's pages after its ids, none of which contains NUL. */
export const PAGE_MARK = '{\0'
/** A reader of one outcome downloads its whole page. */
export const PAGE_OUTCOMES_MAX = 64

const GENERATED_ID = new RegExp(`^[${ID_DIGITS}]{${ID_LENGTH},}$`)
const BOUND_LENGTH = ID_LENGTH - BUCKET_LENGTH

export interface PagedOutcome {
  readonly id: string
  readonly json: string
}

/** Whether an id has the form that pages hold. */
export const isPageable = (id: string): boolean => GENERATED_ID.test(id)

export const isPageName = (name: string): boolean => name.startsWith(PAGE_MARK, BUCKET_LENGTH)

/** The start of the names of all pages in the bucket of this id. */
export const bucketOf = (id: string): string => id.slice(0, BUCKET_LENGTH) + PAGE_MARK

const boundOf = (id: string): string => id.slice(BUCKET_LENGTH, ID_LENGTH)
const invert = (bound: string): string =>
  Array.from(bound, (digit) => INVERTED_DIGITS[ID_DIGITS.indexOf(digit)]).join('')

/**
 * The start of the name of a page whose last id is this one. The pages that end later sort before it. So one range
 * has a job's own row and all pages that may hold it, but no outcomes of the jobs ahead of it.
 */
export const pageEndingAt = (id: string): string => bucketOf(id) + invert(boundOf(id))

export function pageName(outcomes: readonly PagedOutcome[]): string {
  const ids = outcomes.map(({ id }) => id).sort()
  return pageEndingAt(ids.at(-1)!) + boundOf(ids[0]!)
}

/** No id of the page with this name sorts before the result. */
export const firstIdOf = (name: string): string => name.slice(0, BUCKET_LENGTH) + name.slice(-BOUND_LENGTH)

/** All ids of the page with this name sort before the result. */
export const idsEndOf = (name: string): string =>
  name.slice(0, BUCKET_LENGTH) + invert(name.slice(-2 * BOUND_LENGTH, -BOUND_LENGTH)) + PAGE_MARK

export const pageText = (outcomes: readonly PagedOutcome[], expiresAtMs?: number): string =>
  outcomes.map(({ id, json }) => `${id} ${json}`).join('\n') +
  (expiresAtMs === undefined ? '' : `\n${expiresAtMs}`)

export const expiryOfPage = (value: Uint8Array): number =>
  Number(/\n(\d+)$/.exec(text(value))?.[1] ?? Number.POSITIVE_INFINITY)

export const decodePage = (value: Uint8Array): PagedOutcome[] =>
  text(value)
    .split('\n')
    .flatMap((line) => {
      const at = line.indexOf(' ')
      return at < ID_LENGTH ? [] : { id: line.slice(0, at), json: line.slice(at + 1) }
    })
