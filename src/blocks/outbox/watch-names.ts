import { text, utf8 } from '../../foundation/bytes.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { hasCode } from '../core/classify-error.ts'
import { listNames } from '../core/rows/list-names.ts'

interface WatchNamesOptions {
  readonly signal: AbortSignal
  /** Restricts the watch to one name. */
  readonly only?: string | undefined
  readonly onName: (name: string) => void
  /** Called when the existing names have been reported. */
  readonly onListed: () => void
}

/** Reports each name in keys of the form `<prefix><name>\0…`: at first, and whenever one of its rows is written. */
export async function watchNames(
  store: KeyValueStore,
  prefix: string,
  { signal, only, onName, onListed }: WatchNamesOptions,
): Promise<void> {
  const range = prefixRange(utf8(only === undefined ? prefix : `${prefix}${only}\0`))
  while (!signal.aborted) {
    const from = await store.cursor({ signal })
    for await (const name of only === undefined ? listNames(store, prefix, { signal }) : [only]) onName(name)
    onListed()
    try {
      for await (const change of store.watch(range, { from, signal }))
        if (change.kind === 'put') onName(text(change.key).slice(prefix.length).split('\0')[0]!)
    } catch (error) {
      // The store no longer has the changes since the cursor, so the names are listed again.
      if (!hasCode(error, 'compacted')) throw error
    }
  }
}
