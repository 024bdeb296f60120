import { type MigrationProgress, migrateStore } from '../../app/migrate-store.ts'
import { counted } from '../../foundation/text/counted.ts'
import type { MigrationTarget } from '../../ports/key-value/store-format.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { formatDuration } from '../../terminal/format.ts'
import type { CommandContext } from '../command-context.ts'
import { inSteps } from '../in-steps.ts'
import { Progress } from '../output/progress.ts'

/** Shows one line for each migration, with its rows so far. Dispose of it after the last one. */
export function showProgress({
  shell,
  styles,
}: CommandContext): ((progress: MigrationProgress) => void) & Disposable {
  const output = new Progress(shell.stderr)
  let startedMs = performance.now()
  function show({ name, rowCount, isDone }: MigrationProgress): void {
    const line = (): string =>
      `${name}  ${styles.stderr('quiet', `${counted(rowCount, 'row')} in ${formatDuration(performance.now() - startedMs)}`)}`
    if (!isDone) return output.update(() => `running   ${line()}`)
    output.finish(`${styles.stderr('good', 'done')}      ${line()}`)
    startedMs = performance.now()
  }
  return Object.assign(show, { [Symbol.dispose]: () => output.abandon() })
}

/** Migrates a store that `checkMigration` has accepted, and shows the progress. */
export async function runMigration(
  context: CommandContext,
  target: MigrationTarget,
  timeoutMs: number,
): Promise<void> {
  context.reportsInterruption = true
  using onProgress = showProgress(context)
  const call = { timeoutMs, signal: context.shell.interrupted }
  await inSteps(migrateStore(target, { runtime: nodeTime, call, onProgress }))
}
