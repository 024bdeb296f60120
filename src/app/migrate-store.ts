import type { BlockRuntime } from '../blocks/core/block-context.ts'
import type { Migration } from '../blocks/core/migration.ts'
import { text, utf8 } from '../foundation/bytes.ts'
import { DureError } from '../foundation/errors.ts'
import type { CallOptions, KeyValueStore } from '../ports/key-value/key-value-store.ts'
import {
  formatError,
  isCurrentFormat,
  type MigrationTarget,
  STORE_FORMAT,
  type StoredFormat,
} from '../ports/key-value/store-format.ts'
import { migrations } from './migrations.ts'

/** Exists only during a migration. */
const CHECKPOINT_KEY = utf8('+migration\0checkpoint')
const CHECKPOINT_EVERY_MS = 1_000

interface Checkpoint {
  /** The format that the store had. */
  readonly from: number
  readonly name?: string
  readonly position?: string
  readonly rowCount?: number
}

export interface MigrationProgress {
  readonly name: string
  /** The rows that this migration has read, also before an interruption. */
  readonly rowCount: number
  readonly isDone: boolean
}

export interface MigrateOptions {
  readonly runtime: BlockRuntime
  /** Applies to the calls of the target. Its signal also stops the migration between two steps. */
  readonly call?: CallOptions
  readonly onProgress?: (progress: MigrationProgress) => void
  /** For tests. */
  readonly list?: readonly Migration[]
}

/**
 * Returns the format of a store, and changes nothing. Throws if the format is newer, or if the store needs a migration
 * while a process still works on it. `name` is the subject of those messages.
 */
export async function checkMigration(
  target: MigrationTarget,
  name: string,
  call: CallOptions = {},
): Promise<StoredFormat | undefined> {
  const found = await target.readFormat(call)
  if (found === undefined || isCurrentFormat(found)) return found
  if (found.format > STORE_FORMAT) throw formatError(name, found)
  const count = await target.countSessions(call)
  if (count === 0) return found
  throw new DureError(
    'unavailable',
    `${count === 1 ? 'a process is' : `${count} processes are`} still working on ${name}, so nothing was changed: stop the applications, and try again. ` +
      'The session of a killed process ends after its livenessTimeoutMs',
  )
}

/** Sets up a store, or brings it to `STORE_FORMAT`. After a crash at any write, another call continues. Call `checkMigration` first. */
export async function migrateStore(target: MigrationTarget, options: MigrateOptions): Promise<void> {
  const { call = {} } = options
  const found = await target.readFormat(call)
  if (found !== undefined && isCurrentFormat(found)) return
  const store = await target.beginMigration(call)
  if (found !== undefined) await runMigrations(store, found, options)
  await target.finishMigration(call)
}

async function runMigrations(
  store: KeyValueStore,
  found: StoredFormat,
  { runtime, call, onProgress, list = migrations }: MigrateOptions,
): Promise<void> {
  const { value } = await store.get(CHECKPOINT_KEY)
  // Without a checkpoint, an interrupted migration no longer knows the store's format. All migrations can be repeated.
  const resumed: Checkpoint = value ? JSON.parse(text(value)) : { from: found.isMigrating ? 0 : found.format }
  const save = (checkpoint: Checkpoint) => store.put(CHECKPOINT_KEY, utf8(JSON.stringify(checkpoint)))
  const { from } = resumed
  const due = list.filter(({ format }) => format > from)
  const first = due.findIndex(({ name }) => name === resumed.name)
  for (const migration of due.slice(Math.max(first, 0))) {
    const { name } = migration
    const start = name === resumed.name ? resumed : { from, name }
    await save(start)
    let rowCount = start.rowCount ?? 0
    let savedAtMs = runtime.clock.monotonicMs()
    for await (const { position, rowCount: read } of migration.run({ store, runtime }, start.position)) {
      rowCount += read
      onProgress?.({ name, rowCount, isDone: false })
      const isAborted = call?.signal?.aborted
      if (!isAborted && runtime.clock.monotonicMs() - savedAtMs < CHECKPOINT_EVERY_MS) continue
      await save({ from, name, position, rowCount })
      savedAtMs = runtime.clock.monotonicMs()
      if (isAborted)
        throw new DureError('aborted', 'the migration was interrupted: run dure migrate again to finish it', {
          outcome: 'unknown',
        })
    }
    onProgress?.({ name, rowCount, isDone: true })
  }
  await store.delete(CHECKPOINT_KEY)
}
