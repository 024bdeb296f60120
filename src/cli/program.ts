import { Command, CommanderError } from 'commander'
import { DureError } from '../foundation/errors.ts'
import { redactPasswords, redactUsageError } from '../foundation/text/redact.ts'
import { styleFor } from '../terminal/style.ts'
import { type CommandContext, say } from './command-context.ts'
import type { CommandIndex } from './command-index.ts'
import { addCommands } from './commands.ts'
import { exitCodeOf, exitCodes } from './exit-code.ts'
import { addGlobalOptions } from './global-options.ts'
import { helpConfiguration, styleHeadings } from './help.ts'
import { withExamples } from './output/examples.ts'
import { withEngineAddress } from './parse/engine-address.ts'
import type { Shell } from './shell.ts'
import { NoStoreError, withVisibleStores } from './store-advice.ts'
import { checkStoreFlags, storesAcceptedBy } from './store-flags.ts'

/**
 * Runs a command line and returns its exit code. Data goes to the shell's stdout, and everything else to its stderr.
 *
 * ```ts
 * process.exitCode = await runCommandLine(['status', '--json'], shell, '1.0.0')
 * ```
 */
export async function runCommandLine(
  args: readonly string[],
  shell: Shell,
  version: string,
  index?: CommandIndex,
): Promise<number> {
  const styles = { stdout: styleFor(shell.stdout), stderr: styleFor(shell.stderr) }
  const context: CommandContext = { shell, styles, exitCode: exitCodes.fine }
  const program = await createProgram(context, version, args, index)
  let isWrite = false
  let running = program
  program.hook('preAction', (_program, command) => {
    running = command
    isWrite = command.parent === program && ['put', 'delete'].includes(command.name())
  })
  try {
    await program.parseAsync(withEngineAddress(args), { from: 'user' })
    return context.exitCode
  } catch (thrown) {
    const error =
      thrown instanceof NoStoreError
        ? withVisibleStores(thrown, storesAcceptedBy(running), shell.env)
        : thrown
    if (error instanceof CommanderError) return error.exitCode === 0 ? exitCodes.fine : exitCodes.usage
    const isInterrupted = shell.interrupted.aborted
    // An error after Ctrl-C is expected, so it is usually not reported.
    if (!isInterrupted || context.reportsInterruption) reportError(context, args, error, isWrite)
    return isInterrupted ? exitCodes.interrupted : exitCodeOf(error)
  }
}

export async function createProgram(
  context: CommandContext,
  version: string,
  args: readonly string[],
  index?: CommandIndex,
): Promise<Command> {
  const program = emptyProgram(context, version, args)
  await addCommands(program, context, args, index)
  return program
}

/** Loads every command and returns their index. The build stores it in the package. */
export function indexCommands(): Promise<CommandIndex> {
  // A stub is enough, because defining a command uses no other part of the context.
  const context = { shell: { stdout: {} }, styles: {} } as CommandContext
  return addCommands(emptyProgram(context, '', []), context, [])
}

function emptyProgram(context: CommandContext, version: string, args: readonly string[]): Command {
  const { shell, styles } = context
  const program = withExamples(new Command('dure'), examples)
    .description(
      'Inspect and operate the jobs, events, sagas and data of a Dure store, run clusters, and test them under faults.',
    )
    .version(version, '-v, --version', 'print the version')
    .helpOption('-h, --help', 'print this help')
    .addHelpText('after', `\n${exitCodesHelp}`)
    .configureHelp(helpConfiguration)
    .configureOutput({
      writeOut: (text) => shell.stdout.write(styleHeadings(text, styles.stdout)),
      writeErr: (text) => shell.stderr.write(text),
      outputError: (text, write) =>
        write(redactUsageError(text, args).replace(/^error: /, `${styles.stderr('bad', 'error')}  `)),
      getOutHelpWidth: () => Math.min(shell.stdout.columns ?? 110, 110),
      getOutHasColors: () => false,
    })
    .showHelpAfterError('(add --help for usage and examples)')
    .addHelpCommand(
      new Command('help').argument('[command]').description('print the help of a command').helpGroup('More:'),
    )
    .exitOverride()
  addGlobalOptions(program, context)
  program.hook('preAction', (_program, command) => checkStoreFlags(context, command, args))
  return program
}

const examples = [
  ['dure up', 'five nodes on this machine'],
  ['dure status', 'the role and lag of each node'],
  ['dure queue list', 'queues and their backlogs'],
  ['dure dead-letter list mails', 'the failed jobs of a queue'],
  ['dure dashboard --postgres env:DATABASE_URL', 'the dashboard, on PostgreSQL'],
  [`dure put city:seoul '{"population":9602000}'`, ''],
  ['dure get city:seoul --json', 'a value and its version'],
  ['dure lock deploy -- ./deploy.sh', 'run a script under a lock'],
  ['dure partition --split "1,2|3,4,5"', 'a network partition, until dure heal'],
  ['dure test --workload bank', 'a fault test on real processes'],
  ['dure simulate --seeds 100', 'fault tests on simulated clusters'],
] as const

const exitCodesHelp = [
  'Exit codes:',
  '  0    success',
  '  1    negative result, such as a missing key or an invalid history',
  '  2    the checker could not decide',
  '  3    the store is unavailable, or timed out',
  '  64   usage error',
  '  70   a bug in Dure',
  '  130  interrupted',
].join('\n')

function reportError(
  context: CommandContext,
  args: readonly string[],
  error: unknown,
  isWrite: boolean,
): void {
  const { styles } = context
  const isForeseen = error instanceof DureError
  if (args.includes('--json')) {
    const { code, outcome, retryable } = isForeseen
      ? error
      : { code: 'internal', outcome: 'unknown', retryable: false }
    // Write the error directly and not through `say`, whose password redaction could break the JSON.
    const message = redactPasswords(String((error as Error)?.message ?? error))
    context.shell.stderr.write(`${JSON.stringify({ error: { code, outcome, retryable, message } })}\n`)
    return
  }
  if (!isForeseen) {
    say(context, `${styles.stderr('bad', 'bug')}    ${(error as Error)?.stack ?? String(error)}`)
    return
  }
  say(context, `${styles.stderr('bad', 'error')}  ${error.message}`)
  // Only `put` and `delete` print a line that says whether the failed write may have taken effect. An import reports
  // its own progress.
  if (!isWrite || error.code === 'invalid') return
  const outcome = {
    failed: 'outcome: failed. The write was not applied, and will not be.',
    unknown: 'outcome: unknown. The write may have been applied, or may still be: read the key to find out.',
  }[error.outcome]
  say(context, `       ${styles.stderr(error.outcome === 'unknown' ? 'warn' : 'quiet', outcome)}`)
}
