import { type MigrationProgress, migrateStore } from '../../app/migrate-store.ts'
import { sleep } from '../../blocks/core/block-context.ts'
import { hasCode } from '../../blocks/core/classify-error.ts'
import { counted } from '../../foundation/text/counted.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import {
  isCurrentFormat,
  type MigrationTarget,
  STORE_FORMAT,
  type StoredFormat,
} from '../../ports/key-value/store-format.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { formatDuration } from '../../terminal/format.ts'
import type { CommandContext } from '../command-context.ts'
import { inSteps } from '../in-steps.ts'
import type { GlobalOptions } from '../options.ts'
import { Progress } from '../output/progress.ts'

export interface MigrateOptions extends GlobalOptions {
  readonly sql?: true
  readonly schema?: string
  readonly role?: string
  readonly keyPrefix?: string
}

/** The width of the longest word that starts a line. */
const VERB_COLUMNS = 'unchanged'.length
const OTHER_POLL_MS = 500

export const callOf = ({ shell }: CommandContext, { timeoutMs }: GlobalOptions): CallOptions => ({
  timeoutMs,
  signal: shell.interrupted,
})

/** Migrates a store that `checkMigration` has accepted. It shows one line for each migration, with the rows that it has read. */
export async function runMigration(
  context: CommandContext,
  options: GlobalOptions,
  target: MigrationTarget,
): Promise<void> {
  const { shell, styles } = context
  const output = new Progress(shell.stderr)
  let startedMs = performance.now()
  function onProgress({ name, rowCount, isDone }: MigrationProgress): void {
    const line = (): string => {
      const amount = `${counted(rowCount, 'row')} read, ${formatDuration(performance.now() - startedMs)}`
      return `${(isDone ? 'done' : 'running').padEnd(VERB_COLUMNS)}  ${name}  ${styles.stderr('quiet', amount)}`
    }
    if (!isDone) return output.update(line)
    output.finish(line())
    startedMs = performance.now()
  }
  context.reportsInterruption = true
  try {
    const call = callOf(context, options)
    for (let attempt = 0; ; attempt++) {
      try {
        return await migrateStore(target, { runtime: nodeTime, call, onProgress })
      } catch (error) {
        // A deploy may run this command on every replica. The next attempt finds the store migrated.
        if (!hasCode(error, 'not-acquired')) return await inSteps(Promise.reject(error))
        if (attempt === 0 && !options.json)
          output.finish(
            `${'waiting'.padEnd(VERB_COLUMNS)}  for another process that migrates or moves the store`,
          )
        await sleep(nodeTime, OTHER_POLL_MS, call.signal)
      }
    }
  } finally {
    output.abandon()
  }
}

/** The last line for a store. `found` is its format before the migration. */
export function outcomeOf({ styles }: CommandContext, name: string, found: StoredFormat | undefined): string {
  const verb = found === undefined ? 'created' : isCurrentFormat(found) ? 'unchanged' : 'migrated'
  return `${styles.stderr('good', verb.padEnd(VERB_COLUMNS))}  ${name} has format ${STORE_FORMAT}`
}
