import { text } from '../../foundation/bytes.ts'
import { Keys } from './keys.ts'

const HISTORY = Buffer.from(new Keys('').history)
const RESERVED = HISTORY.subarray(0, HISTORY.indexOf('/') + 1)

/**
 * Detects the keys of another Dure store whose `keyPrefix` extends the prefix of the store being read. Such a store is
 * recognized by its `\0dure/history` key, which sorts before its data. A store is reported only if it also has data,
 * because every client writes the history key when it connects, even a client with a mistyped prefix.
 */
export class NestedStores {
  #prefix: Buffer | undefined

  /**
   * Call this with each etcd key, in ascending order. Returns the nested store's prefix if the key is part of its data.
   */
  prefixOf(etcdKey: Uint8Array): string | undefined {
    const key = Buffer.from(etcdKey.buffer, etcdKey.byteOffset, etcdKey.length)
    if (HISTORY.equals(key.subarray(-HISTORY.length)))
      this.#prefix = Buffer.from(key.subarray(0, -HISTORY.length))
    const prefix = this.#prefix
    if (prefix === undefined || !prefix.equals(key.subarray(0, prefix.length))) return undefined
    return key.indexOf(RESERVED, prefix.length) === prefix.length ? undefined : text(prefix)
  }
}
