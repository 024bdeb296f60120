import { utf8 } from '../../foundation/bytes.ts'
import type { Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/text/described.ts'
import { checkTtl, refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import type { BlobPutOptions, BlobsOptions } from './blob-types.ts'

const KEY_BYTES_MAX = 900
const CONCURRENCY_MAX = 64

export const blobsNames: Names<BlobsOptions> = {
  schema: true,
  acknowledge: true,
  copies: true,
  graceMs: true,
  resumeMs: true,
}

export const putNames: Names<BlobPutOptions> = {
  metadata: true,
  ttlMs: true,
  sha256: true,
  resume: true,
  concurrency: true,
  onProgress: true,
  ...callNames,
}

/** Checks a key, or with `name` a bound of a range of keys, which may be empty. */
export function checkKey(key: string, name = 'key'): void {
  if (
    typeof key !== 'string' ||
    key.includes('\0') ||
    utf8(key).length > KEY_BYTES_MAX ||
    (key === '' && name === 'key')
  )
    refuseArgument(`${name} is ${described(key)}`, `use a string of 1 to ${KEY_BYTES_MAX} bytes without NUL`)
}

export function checkInteger(name: string, value: number, min: number, max?: number): void {
  if (Number.isSafeInteger(value) && value >= min && value <= (max ?? value)) return
  const range = max === undefined ? `of at least ${min}` : `from ${min} to ${max}`
  refuseArgument(`${name} is ${described(value)}`, `use an integer ${range}`)
}

export function checkPutOptions({ ttlMs, concurrency, sha256, onProgress, resume }: BlobPutOptions): void {
  if (ttlMs !== undefined) checkTtl(ttlMs)
  if (concurrency !== undefined) checkInteger('concurrency', concurrency, 1, CONCURRENCY_MAX)
  if (sha256 !== undefined && !/^[0-9a-f]{64}$/i.test(sha256))
    refuseArgument(`sha256 is ${described(sha256)}`, 'use 64 hexadecimal digits')
  if (onProgress !== undefined && typeof onProgress !== 'function')
    refuseArgument(`onProgress is ${described(onProgress)}`, 'pass a function')
  if (resume !== undefined && typeof resume !== 'boolean')
    refuseArgument(`resume is ${described(resume)}`, 'use true or false')
}
