import { Command, CommanderError } from 'commander'
import { DureError } from '../foundation/errors.ts'
import { redactArgument, redactPasswords } from '../foundation/redact.ts'
import { addBackupCommand } from './backup/backup-command.ts'
import { addRestoreCommand } from './backup/restore-command.ts'
import { addCertificatesCommand } from './certificates/certificates-command.ts'
import { addChaosCommand } from './chaos/chaos-command.ts'
import { addCheckCommand } from './check/check-command.ts'
import { addDownCommand } from './cluster/down-command.ts'
import { addRecoverCommand } from './cluster/recover-command.ts'
import { addRestartCommand } from './cluster/restart-command.ts'
import { addStatusCommand } from './cluster/status-command.ts'
import { addUpCommand } from './cluster/up-command.ts'
import { type CommandContext, say } from './command-context.ts'
import { addCompleteCommand } from './completion/complete-command.ts'
import { addConformanceCommand } from './conformance/conformance-command.ts'
import { addDashboardCommand } from './dashboard/dashboard-command.ts'
import { addDatabaseCommand } from './database/database-command.ts'
import { addDeadLetterCommands } from './dead-letter/dead-letter-commands.ts'
import { addElectionCommands } from './election/election-commands.ts'
import { exitCodeOf, exitCodes } from './exit-code.ts'
import { addGuaranteesCommand } from './guarantees/guarantees-command.ts'
import { addImportCommand } from './import/import-command.ts'
import { addKeyCommands } from './key/key-commands.ts'
import { addQueryCommand } from './key/query-command.ts'
import { addWatchCommand } from './key/watch-command.ts'
import { addKeyspaceCommands } from './keyspace/keyspace-commands.ts'
import { addLinkCommands } from './link/link-commands.ts'
import { addLockCommands } from './lock/lock-commands.ts'
import { addMaelstromCommand } from './maelstrom/maelstrom-command.ts'
import { addMemberCommand } from './member/member-command.ts'
import { addMigrateCommand } from './migrate/migrate-command.ts'
import { addNodeCommand } from './node/node-command.ts'
import { addNodeControlCommands } from './node/node-control-commands.ts'
import { addGlobalOptions } from './options.ts'
import { addOutboxCommand } from './outbox/outbox-command.ts'
import { renderExamples } from './output/examples.ts'
import { styleFor } from './output/style.ts'
import { addPacelcCommand } from './pacelc/pacelc-command.ts'
import { withEngineAddress } from './parse/engine-address.ts'
import { addPartitionCommands } from './partition/partition-commands.ts'
import { addProjectionCommand } from './projection/projection-command.ts'
import { addQueueCommands } from './queue/queue-commands.ts'
import { addSagaCommands } from './saga/saga-commands.ts'
import { addScheduleCommands } from './schedule/schedule-commands.ts'
import { addServiceCommands } from './service/service-commands.ts'
import type { Shell } from './shell.ts'
import { addCompareCommand } from './simulate/compare-command.ts'
import { addSimulateCommand } from './simulate/simulate-command.ts'
import { checkStoreFlags } from './store-flags.ts'
import { addTestCommand } from './test/test-command.ts'
import { addTopicCommands } from './topic/topic-commands.ts'
import { addTraceCommands } from './trace/trace-commands.ts'
import { addUserCommands } from './user/user-commands.ts'

/**
 * Runs a command line and answers with its exit code. Data goes to the shell's stdout, all else to its stderr.
 *
 * ```ts
 * process.exitCode = await runCommandLine(['status', '--json'], shell, '1.0.0')
 * ```
 */
export async function runCommandLine(
  args: readonly string[],
  shell: Shell,
  version: string,
): Promise<number> {
  const styles = { stdout: styleFor(shell.stdout, shell.env), stderr: styleFor(shell.stderr, shell.env) }
  const context: CommandContext = { shell, styles, exitCode: exitCodes.fine }
  const program = createProgram(context, version, args)
  try {
    await program.parseAsync(withEngineAddress(args), { from: 'user' })
    return context.exitCode
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? exitCodes.fine : exitCodes.usage
    // What failed because of Ctrl-C failed as it should.
    if (shell.interrupted.aborted) return exitCodes.interrupted
    reportError(context, args, error)
    return exitCodeOf(error)
  }
}

export function createProgram(context: CommandContext, version: string, args: readonly string[]): Command {
  const { shell, styles } = context
  const program = new Command('dure')
    .description('Distributed building blocks, with the guarantee written on each one and a way to prove it.')
    .version(version, '-v, --version', 'print the version')
    .helpOption('-h, --help', 'print this')
    .addHelpText('before', `${renderExamples(examples)}\n`)
    .addHelpText('after', `\n${exitCodesHelp}`)
    .configureHelp({ showGlobalOptions: true, styleTitle: (title) => styles.stderr('strong', title) })
    .configureOutput({
      writeOut: (text) => shell.stdout.write(text),
      writeErr: (text) => shell.stderr.write(text),
      outputError: (text, write) =>
        write(redactUsageError(text, args).replace(/^error: /, `${styles.stderr('bad', 'error')}  `)),
      getOutHelpWidth: () => Math.min(shell.stdout.columns ?? 110, 110),
      getOutHasColors: () => false,
    })
    .showHelpAfterError('(dure --help shows examples)')
    .addHelpCommand(
      new Command('help').argument('[command]').description('print the help of a command').helpGroup('More:'),
    )
    .exitOverride()
  addGlobalOptions(program)
  program.hook('preAction', (_program, command) => checkStoreFlags(context, command, args))
  program.commandsGroup('A cluster on this machine:')
  addUpCommand(program, context)
  addStatusCommand(program, context)
  addMemberCommand(program, context)
  addDownCommand(program, context)
  addNodeCommand(program, args)
  addCertificatesCommand(program, context)
  addUserCommands(program, context)
  addRestartCommand(program, context)
  addRecoverCommand(program, context)
  program.commandsGroup('Keys and values:')
  addKeyCommands(program, context)
  addQueryCommand(program, context)
  addKeyspaceCommands(program, context)
  addWatchCommand(program, context)
  addImportCommand(program, context)
  addDashboardCommand(program, context)
  program.commandsGroup('One at a time:')
  addLockCommands(program, context)
  addElectionCommands(program, context)
  program.commandsGroup('Jobs and events:')
  addQueueCommands(program, context)
  addScheduleCommands(program, context)
  addDeadLetterCommands(program, context)
  addTopicCommands(program, context)
  addProjectionCommand(program, context)
  addOutboxCommand(program, context)
  addSagaCommands(program, context)
  program.commandsGroup('Services:')
  addServiceCommands(program, context)
  addTraceCommands(program, context)
  addDatabaseCommand(program, context)
  addMigrateCommand(program, context)
  program.commandsGroup('Backups:')
  addBackupCommand(program, context)
  addRestoreCommand(program, context)
  program.commandsGroup('Bad days, on purpose:')
  addPartitionCommands(program, context)
  addNodeControlCommands(program, context)
  addChaosCommand(program, context)
  addPacelcCommand(program, context)
  program.commandsGroup('Proof:')
  addTestCommand(program, context)
  addSimulateCommand(program, context)
  addCompareCommand(program, context)
  addGuaranteesCommand(program, context)
  addLinkCommands(program, context)
  addCheckCommand(program, context)
  addMaelstromCommand(program, context)
  addConformanceCommand(program, context)
  addCompleteCommand(program)
  return program
}

/** Commander repeats the argument that it refuses, or the value of `--option=value`. A password is easier to recognize in a whole argument than in a sentence. */
function redactUsageError(text: string, args: readonly string[]): string {
  const values = args.map((argument) => argument.replace(/^--[\w-]+=/, ''))
  return redactPasswords(
    values.reduce((shown, value) => shown.replaceAll(value, () => redactArgument(value)), text),
  )
}

const examples = [
  ['dure up', 'five nodes on this machine'],
  ['dure status', 'who leads, who lags, who is cut off'],
  [`dure put city:seoul '{"population":9602000}'`, ''],
  ['dure get city:seoul --json', ''],
  ['dure list "KR/" --limit 20', ''],
  ['dure watch "KR/"', 'every change, as it happens'],
  ['dure lock deploy -- ./deploy.sh', 'runs it while nobody else does'],
  ['dure partition --split "1,2|3,4,5"', 'cut the cluster in two, until dure heal'],
  ['dure member add 6', 'then member promote 6, member remove 2'],
  ['dure kill 3', 'and dure start 3'],
  ['dure simulate --seeds 100', 'a hundred simulated clusters, one verdict'],
  ['dure test --workload bank', 'real processes, real faults, a verdict'],
  ['dure check history.edn --model register', 'a verdict on what clients saw, of any tool'],
  ['dure maelstrom test --workload lin-kv --bin ./kv.py', 'a program in any language, as five nodes'],
] as const

const exitCodesHelp = [
  'Exit codes:',
  '  0 fine · 1 the answer is no (no such key, an invalid history) · 2 undecided',
  '  3 nobody could answer in time · 64 usage · 70 a bug in Dure · 130 interrupted',
].join('\n')

function reportError(context: CommandContext, args: readonly string[], error: unknown): void {
  const { styles } = context
  const isForeseen = error instanceof DureError
  if (args.includes('--json')) {
    const { code, outcome, retryable } = isForeseen
      ? error
      : { code: 'internal', outcome: 'unknown', retryable: false }
    // Not through `say`, whose redaction could break the JSON.
    const message = redactPasswords(String((error as Error)?.message ?? error))
    context.shell.stderr.write(`${JSON.stringify({ error: { code, outcome, retryable, message } })}\n`)
    return
  }
  if (!isForeseen) {
    say(context, `${styles.stderr('bad', 'bug')}    ${(error as Error)?.stack ?? String(error)}`)
    return
  }
  say(context, `${styles.stderr('bad', 'error')}  ${error.message}`)
  // An import says itself how much of it is written.
  const isWrite = args.some((argument) => ['put', 'delete'].includes(argument))
  if (!isWrite || error.code === 'invalid') return
  const outcome = {
    failed: 'outcome: failed. It did not happen and will not.',
    unknown: 'outcome: unknown. It may have happened, or may happen yet: read to find out.',
  }[error.outcome]
  say(context, `       ${styles.stderr(error.outcome === 'unknown' ? 'warn' : 'quiet', outcome)}`)
}
