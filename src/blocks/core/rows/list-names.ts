import { text, utf8 } from '../../../foundation/bytes.ts'
import type { KeyValueStore, ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'

/**
 * Lists the distinct names in keys of the form `<prefix><name>\0…`. It needs one small read per name, however many rows
 * share that name. `after` and `before` are exclusive bounds of the names.
 */
export async function* listNames(
  store: KeyValueStore,
  prefix: string,
  options?: ReadOptions,
  after?: string,
  before?: string,
): AsyncGenerator<string> {
  const { from, to: end } = prefixRange(utf8(prefix))
  const to = before === undefined ? end : utf8(`${prefix}${before}\0`)
  let next: Uint8Array | undefined = after === undefined ? from : prefixRange(utf8(`${prefix}${after}\0`)).to
  while (next !== undefined) {
    let name: string | undefined
    for await (const { key } of store.range({ from: next, to }, { ...options, limit: 1 })) {
      name = text(key).slice(prefix.length).split('\0')[0]
    }
    if (name === undefined) return
    yield name
    next = prefixRange(utf8(`${prefix}${name}\0`)).to
  }
}
