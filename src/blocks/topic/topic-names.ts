import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { namesUnder } from '../core/rows/names-under.ts'

/** Topics that have events, or a group that waits for some. */
export async function topicNames(store: KeyValueStore, options?: ReadOptions): Promise<readonly string[]> {
  const names = new Set<string>()
  for (const beginning of ['+topic\0', '+group\0']) {
    for await (const name of namesUnder(store, beginning, options)) {
      // Events that wait to be told elsewhere.
      if (!name.startsWith('+')) names.add(name)
    }
  }
  return [...names].sort()
}
