import type { Command } from 'commander'
import { type BackupSummary, PASSPHRASE, verifyBackup } from '../../cluster/node/backup/file/read-backup.ts'
import { withoutCertificates } from '../../foundation/clear-text.ts'
import { DureError } from '../../foundation/errors.ts'
import { formatCount } from '../../foundation/text/counted.ts'
import { createNodeFetch } from '../../runtime/node/network/fetch-from-node.ts'
import { clientCertificatesIn } from '../../runtime/node/network/tls.ts'
import { formatBytes, formatDuration } from '../../terminal/format.ts'
import { recordBackup, takeBackup } from '../../transfer/backup/take-backup.ts'
import { type CommandContext, say, writeData, writeJson } from '../command-context.ts'
import { contentsJson, contentsText, warnOfMissing } from '../copy/show-contents.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { Progress } from '../output/progress.ts'
import { addressList } from '../parse/arguments.ts'
import { backupDirectory, isProcessDirectory } from './backup-directory.ts'
import { backupNodes } from './backup-nodes.ts'

interface BackupOptions {
  readonly verify?: boolean
  readonly allowIncomplete?: boolean
  readonly force?: boolean
  readonly sealed?: boolean
  readonly http?: string[]
}

export function addBackupCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('backup <file>'), [
    ['dure backup ./snapshot.dure', 'all acknowledged writes; the cluster stays online'],
    ['dure backup ./snapshot.dure --http 10.0.0.5:8080', 'back up a remote cluster'],
    ['dure backup ./snapshot.dure --http a.example:8080 --certificates ./certificates', 'over TLS'],
    ['dure backup ./snapshot.dure --directory ./data', 'back up the directory of a stopped embedded store'],
    ['dure backup --verify ./snapshot.dure', 'verify a backup and list its contents'],
  ])
    .description('write a consistent snapshot of a store to a file')
    .option(
      '--allow-incomplete',
      'if replicas are down, back up what is reachable and record what is missing; with --verify, accept such a backup',
    )
    .option('--force', 'overwrite the file if it exists')
    .option('--http <host:port,...>', 'HTTP addresses of the nodes to back up from', addressList)
    .option('--sealed', `encrypt the file with the passphrase in ${PASSPHRASE}`)
    .option('--verify', 'verify an existing backup instead of taking one')
    .action((file: string, own: BackupOptions, command) =>
      own.verify === true
        ? verify(context, file, own, command.optsWithGlobals())
        : backup(context, file, own, command.optsWithGlobals()),
    )
}

async function backup(
  context: CommandContext,
  file: string,
  own: BackupOptions,
  options: GlobalOptions,
): Promise<void> {
  const { shell, styles } = context
  const progress = new Progress(shell.stderr)
  const beganMs = performance.now()
  const speed = (sizeBytes: number) =>
    `${formatBytes(sizeBytes)}, ${formatBytes(sizeBytes / Math.max(0.001, (performance.now() - beganMs) / 1_000))}/s`
  const common = {
    passphrase: own.sealed ? passphraseIn(shell.env) : undefined,
    path: file,
    force: own.force === true,
    allowIncomplete: own.allowIncomplete === true,
    timeoutMs: options.timeoutMs,
    signal: shell.interrupted,
    onProgress: (sizeBytes: number) => progress.update(() => `backup    ${speed(sizeBytes)}`),
  }
  const fromDirectory = async () => ({
    ...(await backupDirectory(options.directory, common)),
    from: { name: options.directory },
  })
  const fromCluster = async () => {
    const nodes = backupNodes(options, own.http)
    const ask = createNodeFetch(
      options.certificates === undefined
        ? withoutCertificates(shell.env)
        : clientCertificatesIn(options.certificates),
      shell.env.DURE_USER_TOKEN,
    )
    const taken = await takeBackup({
      ...common,
      nodes,
      ask,
      onNext: (failed, error) => {
        progress.abandon()
        say(context, `${styles.stderr('warn', 'no backup')} from ${failed.name}: ${error.message}`)
      },
    })
    if (taken.contents.missing.length > 0) return taken
    await recordBackup(taken.from, { ask, timeoutMs: options.timeoutMs }).catch((error: Error) => {
      progress.abandon()
      const problem = `the file is complete, but the cluster may still warn of an old backup: ${error.message}`
      say(context, `${styles.stderr('warn', 'not recorded')}  ${problem}`)
    })
    return taken
  }
  const isDirectory = own.http === undefined && isProcessDirectory(options)
  const taken = await (isDirectory ? fromDirectory() : fromCluster()).catch((error: unknown) => {
    progress.abandon()
    throw error
  })
  const tookMs = performance.now() - beganMs
  const { rows } = taken.trailer
  progress.finish(
    `${styles.stderr('good', 'backup')}    ${file}: ${formatCount(rows)} rows, ${speed(taken.sizeBytes)}, from ${taken.from.name} in ${formatDuration(tookMs)}`,
  )
  if (options.json) await writeJson(context, { ...json(taken), took_ms: Math.round(tookMs) })
  else shell.stderr.write(contentsText(taken.contents, styles.stderr))
  warnOfMissing(context, taken.contents)
}

function passphraseIn(env: NodeJS.ProcessEnv): string {
  const passphrase = env[PASSPHRASE]
  if (passphrase) return passphrase
  throw new DureError(
    'invalid',
    `--sealed needs a passphrase: set ${PASSPHRASE}, and store it separately from the backup`,
  )
}

async function verify(
  context: CommandContext,
  file: string,
  own: BackupOptions,
  options: GlobalOptions,
): Promise<void> {
  let found: BackupSummary
  try {
    found = await verifyBackup(file, context.shell.interrupted, context.shell.env[PASSPHRASE])
  } catch (error) {
    if (!(error instanceof DureError) || error.code !== 'corrupt') throw error
    context.exitCode = exitCodes.no
    if (options.json) return writeJson(context, { valid: false, message: error.message })
    return say(context, `${context.styles.stderr('bad', 'corrupt')}  ${error.message}`)
  }
  const isComplete = found.contents.missing.length === 0
  if (!isComplete && !own.allowIncomplete) context.exitCode = exitCodes.no
  if (options.json) return writeJson(context, { valid: true, ...json(found) })
  const { header, trailer, sizeBytes, contents } = found
  const { voters, learners } = header.membership
  await writeData(
    context,
    [
      `cluster     ${header.clusterId}, nodes ${[...voters, ...learners].join(', ')}`,
      `taken       ${new Date(header.createdAtMs).toISOString()} from node ${header.nodeId}, Dure ${header.version}`,
      `position    index ${formatCount(header.index)}, term ${formatCount(header.term)}`,
      `contents    ${formatCount(trailer.rows)} rows, ${formatBytes(trailer.rowBytes)}${header.partitions === undefined ? '' : `, ${formatCount(header.partitions.length)} partitions included`}`,
      `file        ${formatBytes(sizeBytes)}, SHA-256 ${trailer.sha256}`,
      contentsText(contents, context.styles.stdout),
    ].join('\n'),
  )
  warnOfMissing(context, contents)
  const { stderr } = context.styles
  if (isComplete) return say(context, stderr('good', 'verified'))
  say(context, `${stderr('bad', 'incomplete')}  the file is undamaged, but lacks the data named above`)
}

const json = ({ header, trailer, sizeBytes, contents }: BackupSummary) => ({
  cluster_id: header.clusterId,
  node_id: header.nodeId,
  index: header.index,
  term: header.term,
  members: [...header.membership.voters, ...header.membership.learners],
  log_time_ms: header.logTimeMs,
  version: header.version,
  created_at: new Date(header.createdAtMs).toISOString(),
  partitions: header.partitions?.length ?? 0,
  rows: trailer.rows,
  row_bytes: trailer.rowBytes,
  file_bytes: sizeBytes,
  sha256: trailer.sha256,
  ...contentsJson(contents),
})
