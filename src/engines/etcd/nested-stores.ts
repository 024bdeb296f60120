import { text } from '../../foundation/bytes.ts'
import { Keys } from './keys.ts'

const { format, history } = new Keys('')
const MARKERS = [Buffer.from(format), Buffer.from(history)]
const RESERVED = history.subarray(0, history.indexOf(0x2f) + 1)

/**
 * Detects the keys of another Dure store whose `keyPrefix` extends the prefix of the store being read. Such a store is
 * recognized by its keys `\0dure/format` and `\0dure/history`, which sort before its data. A store is reported only if it also
 * has data, because every client writes those keys when it connects, even a client with a mistyped prefix.
 */
export class NestedStores {
  #prefix: Buffer | undefined

  /**
   * Call this with each etcd key, in ascending order. Returns the nested store's prefix if the key is part of its data.
   */
  prefixOf(etcdKey: Uint8Array): string | undefined {
    const key = Buffer.from(etcdKey.buffer, etcdKey.byteOffset, etcdKey.length)
    const marker = MARKERS.find((each) => each.equals(key.subarray(-each.length)))
    if (marker !== undefined) this.#prefix = Buffer.from(key.subarray(0, -marker.length))
    const prefix = this.#prefix
    if (prefix === undefined || !prefix.equals(key.subarray(0, prefix.length))) return undefined
    return key.indexOf(RESERVED, prefix.length) === prefix.length ? undefined : text(prefix)
  }
}
