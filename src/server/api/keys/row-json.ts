import * as z from 'zod'
import { version } from './key-schemas.ts'

const encoding = z
  .literal('base64')
  .optional()
  .meta({ description: 'Present only if the bytes are not UTF-8.' })

const sibling = z.object({ value: z.string(), value_encoding: encoding })

export const siblings = z
  .array(sibling)
  .meta({ description: 'All values of the key, if concurrent writes left more than one.' })

export const row = z.object({
  key: z.string(),
  key_encoding: encoding,
  value: z.string(),
  value_encoding: encoding,
  version,
})
export type Row = z.output<typeof row>

/** Converts a stored row, or a deletion, which has no value, to JSON. The key loses the prefix of its keyspace. */
export function rowOf(
  stored: { readonly key: Uint8Array; readonly value?: Uint8Array; readonly version: number },
  keyspaceBytes: number,
): Partial<Row> {
  const key = asText(stored.key.subarray(keyspaceBytes))
  const value = stored.value && asText(stored.value)
  return {
    key: key.text,
    key_encoding: key.encoding,
    value: value?.text,
    value_encoding: value?.encoding,
    version: stored.version,
  }
}

export const siblingsOf = (values: readonly Uint8Array[]): z.output<typeof siblings> =>
  values.map(asText).map(({ text, encoding }) => ({ value: text, value_encoding: encoding }))

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Encodes a key or value for JSON: as text if it is UTF-8, otherwise as base64. */
function asText(bytes: Uint8Array): { readonly text: string; readonly encoding?: 'base64' } {
  try {
    return { text: utf8.decode(bytes) }
  } catch {
    return { text: bytes.toBase64(), encoding: 'base64' }
  }
}
