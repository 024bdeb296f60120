import type { Command } from 'commander'
import { PASSPHRASE } from '../../cluster/node/backup/file/read-backup.ts'
import { counted, formatCount } from '../../foundation/text/counted.ts'
import { isCurrentFormat } from '../../ports/key-value/store-format.ts'
import { formatBytes, formatDuration } from '../../terminal/format.ts'
import { type CommandContext, say, writeJson } from '../command-context.ts'
import { contentsJson, contentsText, requireComplete, warnOfMissing } from '../copy/show-contents.ts'
import { resumables, showPaused } from '../copy/show-paused.ts'
import { nextStep, type TargetOptions, targetOf, withTargetOptions } from '../copy/target-options.ts'
import { exitCodeOf } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { secretUrl } from '../parse/arguments.ts'

interface RestoreOptions extends TargetOptions {
  readonly into: string
  readonly allowIncomplete?: boolean
}

export function addRestoreCommand(program: Command, context: CommandContext): void {
  const command = withExamples(program.command('restore <file>'), [
    ['dure restore ./snapshot.dure --into ./new', 'then: dure up --directory ./new'],
    ['dure restore ./snapshot.dure --into ./new --nodes 3', 'as a cluster of three nodes'],
    ['dure restore ./snapshot.dure --into ./data --embedded', "then: open({ directory: './data' })"],
    ['dure restore ./snapshot.dure --into postgres://app@127.0.0.1/shop', 'into PostgreSQL'],
  ])
    .description('create a new store from a backup')
    .requiredOption('--into <store>', 'an empty directory, postgres://… or env:NAME', secretUrl(context))
    .option('--allow-incomplete', 'restore a backup that lacks some data')
  withTargetOptions(command).action((file: string, own: RestoreOptions) =>
    restore(context, file, own, command.optsWithGlobals()),
  )
}

async function restore(
  context: CommandContext,
  file: string,
  own: RestoreOptions,
  options: GlobalOptions,
): Promise<void> {
  const target = targetOf('--into', own.into, options)
  if (target.kind === 'postgres') {
    const { runPostgresRestore } = await import('../copy/run-transfer.ts')
    return runPostgresRestore(context, file, target, { ...options, allowIncomplete: own.allowIncomplete })
  }
  const { stderr } = context.styles
  const beganMs = performance.now()
  const nodes = target.shape === 'embedded' ? 1 : target.shape.nodes
  // Imported lazily, because only this command needs the storage engine.
  const { restoreBackup } = await import('../../transfer/backup/restore-backup.ts')
  const restored = await restoreBackup({
    file,
    into: target.path,
    shape: target.shape,
    passphrase: context.shell.env[PASSPHRASE],
    signal: context.shell.interrupted,
    onVerified: ({ header, trailer, sizeBytes, contents }) => {
      requireComplete(contents, own.allowIncomplete)
      say(
        context,
        `${stderr('good', 'verified')}  ${formatBytes(sizeBytes)}, ${formatCount(trailer.rows)} rows of cluster ${header.clusterId}, taken ${new Date(header.createdAtMs).toISOString()}`,
      )
    },
    onDiskFailure: (error) => {
      say(context, `${stderr('bad', 'error')}  ${error.message}; nothing was left in ${own.into}`)
      process.exit(exitCodeOf(error))
    },
  })
  const tookMs = performance.now() - beganMs
  const paused = resumables(restored.paused, own.into)
  if (options.json) {
    return writeJson(context, {
      cluster_id: restored.clusterId,
      nodes,
      index: restored.position.index,
      ...contentsJson(restored.contents),
      rows: restored.trailer.rows,
      paused,
      took_ms: Math.round(tookMs),
    })
  }
  const what = own.embedded
    ? 'a directory for one process'
    : `cluster ${restored.clusterId} of ${counted(nodes, 'node')}`
  context.shell.stderr.write(contentsText(restored.contents, stderr))
  warnOfMissing(context, restored.contents)
  say(context, `${stderr('good', 'restored')}  ${what} in ${own.into}, in ${formatDuration(tookMs)}`)
  say(context, `${stderr('quiet', 'next')}      ${nextStep(target)}`)
  // A directory is migrated when it is opened.
  const { store } = restored.header
  if (!own.embedded && (store === undefined || !isCurrentFormat(store)))
    say(
      context,
      `${stderr('quiet', 'then')}      dure migrate --directory ${own.into}, because the backup has an older format`,
    )
  showPaused(context, paused)
}
