import { compareBytes } from '../../foundation/bytes.ts'
import { checkNames, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/text/described.ts'
import type { CountedRange, HeaderCondition, KeyCondition, KeySlice, RowFilter } from './count.ts'
import type { ReadOptions } from './key-value-store.ts'
import { limits, refuseArgument } from './limits.ts'
import { HEADER_BYTES_MAX } from './row-counter.ts'
import { validateRange, validateReadOptions } from './validation.ts'

/** These bound the work that a server does for one row. */
export const RANGES_MAX = 16
const FILTERS_MAX = 8
const CONDITIONS_MAX = 4
const TEXT_CHARACTERS_MAX = 64

const rangeNames: Names<CountedRange> = { from: true, to: true, filters: true }
const filterNames: Names<RowFilter> = { key: true, header: true, minimumOf: true, listedBytes: true }
const sliceNames: Names<KeySlice> = { at: true, length: true }
const keyNames: Names<KeyCondition> = { ...sliceNames, from: true, to: true }
const headerNames: Names<HeaderCondition> = { after: true, from: true, to: true }

/** Validates the arguments of `KeyValueStore.count`. */
export function validateRowCount(ranges: readonly CountedRange[], options?: ReadOptions): void {
  checkList('ranges', ranges, 1, RANGES_MAX)
  let end: Uint8Array | undefined
  for (const range of ranges) {
    checkNames('a counted range', range, rangeNames)
    const { from, to, filters } = range
    validateRange({ from, to }, undefined)
    if (to === undefined) refuseArgument('a counted range has no "to"', 'give it an upper bound')
    if (compareBytes(from, to) > 0 || (end !== undefined && compareBytes(end, from) > 0))
      refuseArgument('the counted ranges overlap, or are out of order', 'list them in ascending key order')
    end = to
    checkList('filters', filters, 1, FILTERS_MAX)
    for (const filter of filters) checkFilter(filter)
  }
  validateReadOptions(options)
}

function checkFilter(filter: RowFilter): void {
  checkNames('a filter', filter, filterNames)
  const { key = [], header = [], minimumOf, listedBytes } = filter
  checkList('key', key, 0, CONDITIONS_MAX)
  checkList('header', header, 0, CONDITIONS_MAX)
  for (const condition of key) {
    checkNames('a key condition', condition, keyNames)
    checkSlice(condition)
    for (const name of ['from', 'to'] as const)
      if (condition[name] !== undefined) checkText(name, condition[name])
  }
  for (const condition of header) {
    checkNames('a header condition', condition, headerNames)
    checkText('after', condition.after)
    for (const name of ['from', 'to'] as const)
      if (condition[name] !== undefined) checkWhole(name, condition[name], Number.MAX_SAFE_INTEGER)
  }
  if (minimumOf !== undefined) {
    checkNames('minimumOf', minimumOf, sliceNames)
    checkSlice(minimumOf)
  }
  if (listedBytes !== undefined) checkWhole('listedBytes', listedBytes, HEADER_BYTES_MAX)
}

function checkSlice({ at, length }: KeySlice): void {
  checkWhole('at', at, limits.keyBytesMax)
  checkWhole('length', length, limits.keyBytesMax)
}

function checkList(name: string, list: readonly unknown[], min: number, max: number): void {
  if (!(Array.isArray(list) && list.length >= min && list.length <= max))
    refuseArgument(`"${name}" of the count is ${described(list)}`, `pass an array of ${min} to ${max} items`)
}

function checkText(name: string, value: string): void {
  if (!(typeof value === 'string' && value !== '' && value.length <= TEXT_CHARACTERS_MAX))
    refuseArgument(
      `"${name}" of a filter is ${described(value)}`,
      `use a string of 1 to ${TEXT_CHARACTERS_MAX} characters`,
    )
}

function checkWhole(name: string, value: number, max: number): void {
  if (!(Number.isInteger(value) && value >= 0 && value <= max))
    refuseArgument(`"${name}" of a filter is ${described(value)}`, `use an integer from 0 to ${max}`)
}
