import { utf8 } from '../../foundation/bytes.ts'
import type { LogEvent } from './event-log.ts'

type Keyed = Pick<LogEvent, 'key' | 'binaryKey'>

/** A lone surrogate, which no key contains, because keys are well-formed strings. */
const SEPARATOR = '\udc01'

/** Returns a string that is equal for two events only if their keys have the same bytes. */
export const exactKeyOf = ({ key, binaryKey }: Keyed): string =>
  binaryKey === undefined ? key : `${key}${SEPARATOR}${binaryKey}`

/** Returns a string that stands for all keys with this text, and differs from every result of `exactKeyOf`. */
export const anyKeyOf = (key: string): string => `${key}${SEPARATOR}`

/** Whether keys with different bytes can have this text. */
export const isAmbiguous = (key: string): boolean => key.includes('\ufffd')

/** Returns the `key` of the events that have this result of `exactKeyOf` or `anyKeyOf`. */
export const textKeyOf = (exactKey: string): string => exactKey.split(SEPARATOR, 1)[0]!

/** Returns an event's value in a map whose keys are results of `exactKeyOf` or `anyKeyOf`. */
export const lookUpKey = <Value>(map: ReadonlyMap<string, Value>, event: Keyed): Value | undefined =>
  map.get(exactKeyOf(event)) ?? (isAmbiguous(event.key) ? map.get(anyKeyOf(event.key)) : undefined)

/** All events share this accessor, so that a text key is encoded only for a handler that asks. */
const ENCODED_KEY: PropertyDescriptor = {
  get(this: Keyed): Uint8Array {
    return utf8(this.key)
  },
}

/** Adds `keyBytes` to an event. It is not enumerable, so that it changes neither the event's JSON nor comparisons. */
export function withKeyBytes<Event extends { readonly key: string }>(
  event: Event,
  { binaryKey }: Keyed,
): Event & { readonly keyBytes: Uint8Array } {
  const property = binaryKey === undefined ? ENCODED_KEY : { value: bytesOfHex(binaryKey) }
  return Object.defineProperty(event, 'keyBytes', property) as Event & { readonly keyBytes: Uint8Array }
}

const bytesOfHex = (hex: string): Uint8Array =>
  Uint8Array.from(hex.match(/../g) ?? [], (digits) => Number.parseInt(digits, 16))
