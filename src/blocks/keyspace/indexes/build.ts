import { text, utf8 } from '../../../foundation/bytes.ts'
import type { Operation, Stored } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { type Catalog, readCatalog, writeCatalog } from './catalog.ts'
import { Duplicates } from './duplicates.ts'
import { chunksOf, type IndexCall } from './index-call.ts'
import type { DeclaredIndex } from './index-definition.ts'
import { slotOf } from './index-layout.ts'
import { type Binary, bytesOf, endOfValue, toBinary, VALUES_FROM } from './index-value.ts'
import type { IndexedKeyspace } from './indexed-keyspace.ts'
import { Repair } from './repair.ts'

/** The progress of an index build: the last key indexed (`after`), and the number of rows indexed so far. */
interface Progress {
  readonly after?: Binary
  readonly rows: number
}

export const progressOf = (stored: Stored): Progress =>
  stored.exists ? (JSON.parse(text(stored.value)) as Progress) : { rows: 0 }

/**
 * Continues the build of an index until it is ready, the index definitions change, or another process has advanced the
 * same build.
 */
export async function continueBuild(
  space: IndexedKeyspace,
  catalog: Catalog,
  index: DeclaredIndex,
  call: IndexCall,
): Promise<void> {
  const { context, layout } = space
  const repair = new Repair(space, catalog, call)
  const key = layout.progress(index.name)
  const stored = await context.store.get(key, call.options())
  let { version } = stored
  let { after, rows } = progressOf(stored)
  for await (const keys of repair.keysUnder(layout.row(''), after)) {
    for (let left = await repair.rows(keys, 'build'), attempt = 1; left.length > 0; attempt++) {
      if ((await readCatalog(space, call)).comparison.version !== catalog.comparison.version) return
      await call.backOff(attempt)
      // Do not retry rows that are marked as needing reindexing, because every index read repairs such rows first.
      // Otherwise a writer that does not maintain the index could stall the build by changing one row repeatedly.
      const marks = await call.get(left.map((one) => layout.mark(one)))
      left = await repair.rows(
        left.filter((_, i) => !marks[i]!.exists),
        'build',
      )
    }
    rows += keys.length
    const value = utf8(JSON.stringify({ after: keys.at(-1), rows }))
    const result = await context.store.commit(
      { comparisons: [catalog.comparison, { key, version }], operations: [{ kind: 'put', key, value }] },
      call.options(),
    )
    if (!result.committed) return
    version = result.version
  }
  if (index.unique) await reportDuplicates(space, repair, index, call)
  const indexes = catalog.stored.map((one) =>
    one.name === index.name ? { ...one, state: 'ready' as const } : one,
  )
  await writeCatalog(space, catalog, { indexes, changed: [index.name] }, call)
}

async function reportDuplicates(
  space: IndexedKeyspace,
  repair: Repair,
  index: DeclaredIndex,
  call: IndexCall,
): Promise<void> {
  const duplicates = new Duplicates(space, index, call)
  let [previous, checked] = ['', '']
  for await (const positions of repair.keysUnder(space.layout.entry(slotOf(index.name, '')))) {
    const repeated: Binary[] = []
    for (const position of positions) {
      if (position < VALUES_FROM) continue
      const value = position.slice(0, endOfValue(position))
      if (value === previous && value !== checked) {
        repeated.push(value)
        checked = value
      }
      previous = value
    }
    await Promise.all(repeated.map((value) => duplicates.check(value)))
  }
}

/** Deletes an index and its entries. Returns whether it existed. An interrupted drop is continued by calling this again. */
export async function dropIndex(space: IndexedKeyspace, name: string, call: IndexCall): Promise<boolean> {
  for (let existed = false; ; existed = true) {
    const catalog = await readCatalog(space, call)
    const stored = catalog.find(name)
    if (stored === undefined) return existed
    const indexes = catalog.stored.map((one) =>
      one === stored ? { ...one, state: 'dropping' as const } : one,
    )
    if (
      stored.state === 'dropping' ||
      (await writeCatalog(space, catalog, { indexes, changed: [name] }, call))
    )
      break
  }
  await finishDrop(space, name, call)
  return true
}

/**
 * Finishes dropping an index: deletes its entries, and then its definition. Returns as soon as the index is not in the
 * state `dropping`, so an index that another process has recreated meanwhile is kept.
 */
export async function finishDrop(space: IndexedKeyspace, name: string, call: IndexCall): Promise<void> {
  const { layout } = space
  for (;;) {
    const catalog = await readCatalog(space, call)
    if (catalog.find(name)?.state !== 'dropping') return
    const others = catalog.stored.filter((index) => index.name !== name)
    const shared = others.length === 0 ? [layout.record(''), layout.mark('')] : []
    if (!(await deleteUnder(space, catalog, [layout.entry(slotOf(name, '')), ...shared], call))) continue
    if (await writeCatalog(space, catalog, { indexes: others, changed: [name] }, call)) return
  }
}

/** Deletes all rows under the prefixes. Returns false if the index definitions have changed meanwhile. */
async function deleteUnder(
  space: IndexedKeyspace,
  catalog: Catalog,
  prefixes: readonly Uint8Array[],
  call: IndexCall,
): Promise<boolean> {
  for (const prefix of prefixes) {
    for await (const keys of new Repair(space, catalog, call).keysUnder(prefix)) {
      for (const chunk of chunksOf(keys, limits.commitOperationsMax)) {
        const operations = chunk.map(
          (key): Operation => ({ kind: 'delete', key: bytesOf(toBinary(prefix) + key) }),
        )
        const transaction = { comparisons: [catalog.comparison], operations }
        if (!(await space.context.store.commit(transaction, call.options())).committed) return false
      }
    }
  }
  return true
}
