import { utf8 } from '../../../foundation/bytes.ts'
import type { KeyRange } from '../../../ports/key-value/key-value-store.ts'
import { numberedKey } from '../../../ports/key-value/numbered-key.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'

export const sequenceOf = (topic: string): Uint8Array => utf8(`+topic\0${topic}\0`)

/**
 * Returns the key range from the row that holds the event at `offset` to the end of the topic. A row's sequence number
 * is the offset of its last event plus 1.
 */
export const rangeFrom = (topic: string, offset: number): KeyRange => ({
  ...prefixRange(sequenceOf(topic)),
  from: numberedKey(sequenceOf(topic), offset + 1),
})
