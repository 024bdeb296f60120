import { text, utf8 } from '../../foundation/bytes.ts'
import { escapedBytesOf } from './escaped-bytes.ts'
import type { LogEvent } from './event-log.ts'

// The *text* of a key has U+FFFD for each byte that is not UTF-8, so binary keys can share it. It decides the slot of a
// key, and the checkpoints of early releases have nothing else.

type Keyed = Pick<LogEvent, 'key'>

/** A lone surrogate, which no key contains, because keys are well-formed strings. */
export const KEY_SEPARATOR = '\udc01'

/** Returns a string that stands for all keys with this text, and differs from every key. */
export const anyKeyOf = (textKey: string): string => `${textKey}${KEY_SEPARATOR}`

/** Whether other keys can have the same text as this key. */
export const isAmbiguous = (key: string): boolean => key.includes('\ufffd')

/** Returns the text of a key, or of a result of `anyKeyOf`. */
export function textKeyOf(key: string): string {
  if (key.endsWith(KEY_SEPARATOR)) return key.slice(0, -1)
  const bytes = escapedBytesOf(key)
  return bytes === undefined ? key : text(bytes)
}

/** Returns an event's value in a map of keys and results of `anyKeyOf`. */
export const lookUpKey = <Value>(map: ReadonlyMap<string, Value>, { key }: Keyed): Value | undefined =>
  map.get(key) ?? (isAmbiguous(key) ? map.get(anyKeyOf(textKeyOf(key))) : undefined)

/** All events share this accessor, so that a key is encoded only for a handler that asks. */
const KEY_BYTES: PropertyDescriptor = {
  get(this: Keyed): Uint8Array {
    return escapedBytesOf(this.key) ?? utf8(this.key)
  },
}

/** Adds `keyBytes` to an event. It is not enumerable, so that it changes neither the event's JSON nor comparisons. */
export const withKeyBytes = <Event extends Keyed>(event: Event): Event & { readonly keyBytes: Uint8Array } =>
  Object.defineProperty(event, 'keyBytes', KEY_BYTES) as Event & { readonly keyBytes: Uint8Array }
