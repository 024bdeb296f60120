import { isUtf8 } from 'node:buffer'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { checkDepthIfJson } from '../../foundation/json/json-depth.ts'
import { limits } from '../../ports/key-value/limits.ts'
import type { RowExpiry } from '../../ports/key-value/row-expiry.ts'
import { showValue } from '../../terminal/value.ts'
import { jsonMembers } from './json-members.ts'

/** A key and its value. In a line of an export, the key does not include the keyspace. */
export interface Entry extends RowExpiry {
  readonly key: Uint8Array
  readonly value: Uint8Array
  /** The other concurrent values, if there are any. */
  readonly siblings?: readonly Uint8Array[] | undefined
}

/**
 * The fields that a line of an export may have. `version` is ignored; it is accepted so that the output of `dure list
 * --json` can be imported.
 */
const FIELDS = new Set(['key', 'key_base64', 'encoding', 'value', 'siblings', 'ttl_ms', 'version'])

/**
 * One line of an export, from which `parseEntryLine` restores the same bytes.
 *
 * ```ts
 * entryLine({ key: utf8('a'), value: utf8('[1.10]') }) // '{"key":"a","encoding":"json","value":[1.10]}\n'
 * ```
 */
export function entryLine({ key, value, siblings, ttlMs }: Entry): string {
  const isText = isUtf8(key)
  const name = JSON.stringify(Buffer.from(key).toString(isText ? 'utf8' : 'base64'))
  const keyField = `"${isText ? 'key' : 'key_base64'}":${name}`
  const others = siblings?.map((sibling) => `{${valueFields(sibling, false)}}`)
  // Engines that count in seconds round up, which can exceed the limit.
  const ttl = ttlMs === undefined ? '' : `,"ttl_ms":${Math.min(ttlMs, limits.ttlMsMax)}`
  return `{${keyField},${valueFields(value, true)}${ttl}${others === undefined ? '' : `,"siblings":[${others}]`}}\n`
}

/**
 * Formats the `encoding` and `value` fields of an export line. A JSON value is normally embedded as it is. It is
 * written as a string if it has line breaks or surrounding whitespace, which embedding would lose, or if `mayEmbed` is
 * false.
 *
 * `mayEmbed` is false for siblings (concurrent values), because recovering their exact embedded text would need a
 * custom JSON scanner.
 */
function valueFields(value: Uint8Array, mayEmbed: boolean): string {
  const { encoding, text } = showValue(value)
  if (encoding === 'json' && mayEmbed && !/^\s|[\r\n]|\s$/.test(text))
    return `"encoding":"json","value":${text}`
  return `"encoding":"${encoding === 'base64' ? 'base64' : 'text'}","value":${JSON.stringify(text)}`
}

function hasEntryFields(record: Readonly<Record<string, unknown>>): boolean {
  const { key, key_base64, encoding, value } = record
  const hasKey = (key === undefined) !== (key_base64 === undefined)
  return (
    hasKey &&
    encoding !== undefined &&
    value !== undefined &&
    Object.keys(record).every((field) => FIELDS.has(field))
  )
}

export const isEntryLine = (record: Readonly<Record<string, unknown>>): boolean =>
  hasEntryFields(record) && ['json', 'text', 'base64'].includes(record.encoding as string)

/**
 * Decodes one line of an export. `json` is the line's text, and `record` is that text parsed. Throws `invalid` if it is
 * not a valid export line.
 */
export function parseEntryLine(record: Readonly<Record<string, unknown>>, json: string): Entry {
  const fields = Object.keys(record)
  const { key, key_base64, encoding, value, siblings = [] } = record
  if (!hasEntryFields(record)) {
    throw new DureError(
      'invalid',
      `--key is required, because this is not a line from dure export (its fields are ${fields.join(', ') || 'missing'}): write for example --key "{${fields[0] ?? 'id'}}"`,
    )
  }
  if (key === '') throw new DureError('invalid', 'the key is empty: a key needs at least one character')
  if (!Array.isArray(siblings)) throw new DureError('invalid', '"siblings" must be an array')
  const bytes = encoding === 'json' ? utf8(jsonMembers(json).get('value')!) : decode('value', encoding, value)
  checkDepthIfJson(bytes)
  return {
    key: key === undefined ? decode('key_base64', 'base64', key_base64) : decode('key', 'text', key),
    value: bytes,
    ttlMs: record.ttl_ms === undefined ? undefined : parseTtl(record.ttl_ms),
    siblings:
      siblings.length === 0
        ? undefined
        : siblings.map((other) => decode('siblings', other?.encoding, other?.value)),
  }
}

/** A key that was about to expire gets the shortest TTL that a put accepts. */
function parseTtl(ttlMs: unknown): number {
  if (typeof ttlMs === 'number' && Number.isInteger(ttlMs) && ttlMs > 0 && ttlMs <= limits.ttlMsMax)
    return Math.max(ttlMs, limits.ttlMsMin)
  const advice = `use a whole number of milliseconds from 1 to ${limits.ttlMsMax}`
  throw new DureError('invalid', `"ttl_ms" is ${JSON.stringify(ttlMs)}: ${advice}`)
}

function decode(field: string, encoding: unknown, text: unknown): Uint8Array {
  if (encoding !== 'text' && encoding !== 'base64')
    throw new DureError(
      'invalid',
      `the encoding of "${field}" is ${JSON.stringify(encoding)}: use text or base64`,
    )
  if (typeof text !== 'string' || !text.isWellFormed())
    throw new DureError('invalid', `"${field}" must be a string of well-formed Unicode`)
  if (encoding === 'text') return utf8(text)
  const bytes = Buffer.from(text, 'base64')
  // Validate by encoding the bytes again, because `Buffer.from` silently skips characters that are not base64.
  if (bytes.toString('base64') !== text) throw new DureError('invalid', `"${field}" is not valid base64`)
  return new Uint8Array(bytes)
}
