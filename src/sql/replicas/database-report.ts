import { BackgroundTask } from '../../blocks/core/background-task.ts'
import type { BlockContext } from '../../blocks/core/block-context.ts'
import { parseRow } from '../../blocks/core/rows/parse-row.ts'
import { text, utf8 } from '../../foundation/bytes.ts'
import { groupBy } from '../../foundation/group-by.ts'
import type { KeyValueStore, RangeOptions } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { DatabaseServer } from '../../ports/sql/database-server.ts'

const DATABASES = '+database\0'
const EVERY_MS = 10_000

/** A database as the processes that use it see it. */
export interface Database {
  /** Address of the first server that they were told of. */
  readonly name: string
  readonly servers: readonly DatabaseServer[]
}

/** Tells the store how the servers of a database are doing, for as long as this process uses them. */
export class DatabaseReporter {
  readonly #context: BlockContext
  readonly #id: string
  readonly #task: BackgroundTask
  #toldAtMs = Number.NEGATIVE_INFINITY

  constructor(context: BlockContext) {
    this.#context = context
    this.#task = new BackgroundTask(context, {
      where: 'databases',
      action: 'report the state of the servers',
    })
    this.#id = context.runtime.random.id().toString(36)
  }

  tell(database: string, servers: readonly DatabaseServer[]): void {
    const { store, runtime } = this.#context
    const nowMs = runtime.clock.monotonicMs()
    if (nowMs - this.#toldAtMs < EVERY_MS) return
    this.#toldAtMs = nowMs
    const key = utf8(`${DATABASES}${database}\0${this.#id}`)
    // Nobody waits for it, and the next one comes soon.
    store.put(key, utf8(JSON.stringify({ servers })), { ttlMs: 3 * EVERY_MS }).then(
      () => this.#task.succeeded(),
      (error: unknown) => this.#task.failed(error),
    )
  }
}

/** Those that were used in the last 30 seconds. */
export async function readDatabases(
  store: KeyValueStore,
  options: RangeOptions,
): Promise<readonly Database[]> {
  const seen: { readonly name: string; readonly servers: readonly DatabaseServer[] }[] = []
  for await (const { key, value } of store.range(prefixRange(utf8(DATABASES)), options)) {
    const { servers } = parseRow<Pick<Database, 'servers'>>(key, value, (row) => Array.isArray(row.servers))
    seen.push({ name: text(key).split('\0')[1]!, servers })
  }
  return [...groupBy(seen, ({ name }) => name)].map(([name, found]) => {
    const all = found.flatMap(({ servers }) => servers)
    return { name, servers: [...groupBy(all, (server) => server.name).values()].map(together) }
  })
}

/** Each process counts its own reads; all else is the same for all, or nearly so. */
function together(seen: readonly DatabaseServer[]): DatabaseServer {
  const sum = (name: 'reads' | 'failed' | 'tooOld' | 'waited') =>
    seen.reduce((total, each) => total + (each[name] ?? 0), 0)
  return {
    ...seen[0]!,
    reads: sum('reads'),
    failed: sum('failed'),
    tooOld: sum('tooOld'),
    waited: sum('waited'),
  }
}
