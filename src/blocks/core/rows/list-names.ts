import { text, utf8 } from '../../../foundation/bytes.ts'
import type { KeyValueStore, ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'

/** What stands between this beginning of keys and the next zero byte, each once: one small read a name, however many rows it has. */
export async function* listNames(
  store: KeyValueStore,
  beginning: string,
  options?: ReadOptions,
): AsyncGenerator<string> {
  const { from, to } = prefixRange(utf8(beginning))
  let next: Uint8Array | undefined = from
  while (next !== undefined) {
    let name: string | undefined
    for await (const { key } of store.range({ from: next, to }, { ...options, limit: 1 })) {
      name = text(key).slice(beginning.length).split('\0')[0]
    }
    if (name === undefined) return
    yield name
    next = prefixRange(utf8(`${beginning}${name}\0`)).to
  }
}
