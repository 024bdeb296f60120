import { text } from '../../foundation/bytes.ts'
import { Keys } from './keys.ts'

const HISTORY = Buffer.from(new Keys('').history)
const RESERVED = HISTORY.subarray(0, HISTORY.indexOf('/') + 1)

/**
 * Finds a store whose `keyPrefix` is longer than the one being read. Its history key sorts before its data. That key
 * alone proves nothing, because a client writes it when it connects, even with a mistyped prefix.
 */
export class NestedStores {
  #prefix: Buffer | undefined

  /** Takes the etcd keys in order. Returns the nested store's prefix if this key is part of its data. */
  prefixOf(etcdKey: Uint8Array): string | undefined {
    const key = Buffer.from(etcdKey.buffer, etcdKey.byteOffset, etcdKey.length)
    if (HISTORY.equals(key.subarray(-HISTORY.length)))
      this.#prefix = Buffer.from(key.subarray(0, -HISTORY.length))
    const prefix = this.#prefix
    if (prefix === undefined || !prefix.equals(key.subarray(0, prefix.length))) return undefined
    return key.indexOf(RESERVED, prefix.length) === prefix.length ? undefined : text(prefix)
  }
}
