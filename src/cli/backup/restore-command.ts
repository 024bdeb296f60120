import { resolve } from 'node:path'
import type { Command } from 'commander'
import { PASSPHRASE } from '../../cluster/node/backup/file/read-backup.ts'
import { DureError } from '../../foundation/errors.ts'
import { NODES_MAX } from '../cluster/layout.ts'
import { type CommandContext, say, writeJson } from '../command-context.ts'
import { exitCodeOf } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { formatBytes, formatCount, formatDuration } from '../output/format.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { contentsJson, contentsText, warnOfMissing } from './show-contents.ts'
import { resumables, showPaused } from './show-paused.ts'

interface RestoreOptions {
  readonly into: string
  readonly nodes?: number
  readonly embedded?: boolean
}

const NODES = 5

export function addRestoreCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('restore <file>'), [
    ['dure restore ./snapshot.dure --into ./new', 'then: dure up --directory ./new'],
    ['dure restore ./snapshot.dure --into ./new --nodes 3', 'as a cluster of three nodes'],
    ['dure restore ./snapshot.dure --into ./data --embedded', "then: open({ directory: './data' })"],
  ])
    .description('create a new data directory from a backup')
    .requiredOption('--into <directory>', 'target directory; must be empty or not exist')
    .option(
      '--nodes <number>',
      `number of nodes in the new cluster (default: ${NODES})`,
      wholeNumber(1, NODES_MAX),
    )
    .option('--embedded', 'create a directory for open({ directory }) instead of a cluster')
    .action((file: string, own: RestoreOptions, command) =>
      restore(context, file, own, command.optsWithGlobals()),
    )
}

async function restore(
  context: CommandContext,
  file: string,
  own: RestoreOptions,
  options: GlobalOptions,
): Promise<void> {
  if (own.embedded && (own.nodes !== undefined || options.basePort !== undefined)) {
    throw new DureError(
      'invalid',
      '--embedded creates a directory for one process: omit --nodes and --base-port',
    )
  }
  const { stderr } = context.styles
  const beganMs = performance.now()
  const nodes = own.nodes ?? NODES
  // Imported lazily, because only this command needs the storage engine.
  const { restoreBackup } = await import('./restore-backup.ts')
  const restored = await restoreBackup({
    file,
    into: resolve(own.into),
    shape: own.embedded ? 'embedded' : { nodes, basePort: options.basePort },
    passphrase: context.shell.env[PASSPHRASE],
    signal: context.shell.interrupted,
    onVerified: ({ header, trailer, sizeBytes }) =>
      say(
        context,
        `${stderr('good', 'verified')}  ${formatBytes(sizeBytes)}, ${formatCount(trailer.rows)} rows of cluster ${header.clusterId}, taken ${new Date(header.createdAtMs).toISOString()}`,
      ),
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
      nodes: own.embedded ? 1 : nodes,
      index: restored.position.index,
      ...contentsJson(restored.contents),
      rows: restored.trailer.rows,
      paused,
      took_ms: Math.round(tookMs),
    })
  }
  const what = own.embedded
    ? 'a directory for one process'
    : `cluster ${restored.clusterId} of ${nodes} nodes`
  const next = own.embedded
    ? `open({ directory: '${own.into}' })`
    : `dure up --directory ${own.into}${options.basePort === undefined ? '' : ` --base-port ${options.basePort}`}`
  context.shell.stderr.write(contentsText(restored.contents, stderr))
  warnOfMissing(context, restored.contents)
  say(context, `${stderr('good', 'restored')}  ${what} in ${own.into}, in ${formatDuration(tookMs)}`)
  say(context, `${stderr('quiet', 'next')}      ${next}`)
  showPaused(context, paused)
}
